import { useState } from "react";
import { prepareReply } from "@/conversation/claim";
import { type ConversationDialogProps, FormDialog } from "@/conversation/dialogs/FormDialog";
import { waitForSends } from "@/conversation/drafts/pending";
import { pathOf } from "@/conversation/queries";
import { api, unwrap } from "@/data";
import { language, t } from "@/i18n";
import { Banner, channelLabel, Tab, TabList, TabPanel, Tabs, TextField } from "@/ui";
import { richBody } from "../../../sdk/rich";
import { resolveZone } from "../../../sdk/rich-format";
import { EDITORS, required } from "./editors";
import styles from "./Interactive.module.css";
import { type Draft, emptyDraft, KINDS, type Kind, messageOf } from "./model";

const CURRENCY_KEY = "kaiwa:currency";
const lastCurrency = () => localStorage.getItem(CURRENCY_KEY) ?? (language === "ja" ? "JPY" : "USD");

/** Sends quick replies, options, time slots, a form or a payment request. */
export function InteractiveDialog({ conversation, onClose }: ConversationDialogProps) {
  const [kind, setKind] = useState<Kind>("choices");
  const [draft, setDraft] = useState(() => emptyDraft(resolveZone(), lastCurrency()));
  const set = (changes: Partial<Draft>) => setDraft((old) => ({ ...old, ...changes }));
  const Editor = EDITORS[kind];
  async function send() {
    await waitForSends(conversation);
    await prepareReply(conversation.conversation);
    const request = { params: pathOf(conversation), body: { body: richBody(messageOf(kind, draft)) } };
    await unwrap(api.POST("/v1/conversations/{conversation}/messages", request));
    if (kind === "cart") localStorage.setItem(CURRENCY_KEY, draft.currency);
  }
  return (
    <FormDialog
      size="lg"
      title={t("composer.interactive")}
      submitLabel={t("composer.send.reply")}
      onSubmit={send}
      onClose={onClose}
    >
      <Tabs selectedKey={kind} onSelectionChange={(key) => setKind(KINDS.find((one) => one === key) ?? kind)}>
        <TabList aria-label={t("interactive.kind")}>
          {KINDS.map((one) => (
            <Tab key={one} id={one}>
              {t(`interactive.kind.${one}`)}
            </Tab>
          ))}
        </TabList>
        <TabPanel key={kind} id={kind} className={styles.panel}>
          {conversation.channel === "web_chat" ? (
            <p className={styles.hint}>{t(`interactive.hint.${kind}`)}</p>
          ) : (
            <Banner tone="info">{t("interactive.asText", { channel: channelLabel(conversation.channel) })}</Banner>
          )}
          <TextField
            multiline
            rows={2}
            label={t("interactive.message")}
            value={draft.text}
            validate={required}
            onChange={(text) => set({ text })}
          />
          <Editor draft={draft} set={set} />
        </TabPanel>
      </Tabs>
    </FormDialog>
  );
}
