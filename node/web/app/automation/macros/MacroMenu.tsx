import type { Conversation } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Zap } from "lucide-react";
import { useState } from "react";
import { prepareReply } from "@/conversation/claim";
import { insertIntoDraft } from "@/conversation/drafts/drafts";
import { focusComposer } from "@/conversation/drafts/focus";
import { waitForSends } from "@/conversation/drafts/pending";
import { pathOf } from "@/conversation/queries";
import { setAside } from "@/conversation/unseen";
import { api, conversationQuery, errorMessage, type NamedResource, queryClient, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Banner, Button, Dialog, IconButton, Picker, toast } from "@/ui";
import styles from "../actions/Actions.module.css";
import { ACTIONS, type Action, actionLabel, useActionText } from "../actions/model";

type Macro = NamedResource<"macro">;

const isReply = ({ type }: Action) => type === "reply";
const setsAside = (action: Action) =>
  action.type === "snooze" || (action.type === "set_status" && action.status !== "open");
const givesAway = ({ type }: Action) => ["assign_agent", "assign_team", "unassign", "move_to_queue"].includes(type);

/** Runs a macro without overtaking the user's messages or hiding the customer's. Returns the reply if it `isDraft`. */
async function runMacro(shown: Conversation, { name, resource }: Macro, isDraft: boolean) {
  if (!isDraft && resource.actions.some(isReply)) await prepareReply(shown.conversation);
  const body = { macro: name, draft_reply: isDraft };
  const request = () => unwrap(api.POST("/v1/conversations/{conversation}/macros", { params: pathOf(shown), body }));
  const { draft } = await (resource.actions.some(setsAside)
    ? setAside(shown, request)
    : waitForSends(shown).then(request));
  void queryClient.invalidateQueries({ queryKey: conversationQuery(shown.conversation).queryKey });
  refreshLists();
  return draft;
}

interface MacroMenuProps {
  conversation: Conversation;
  macros: Macro[];
  /** Whether the conversation has the keyboard, and so supplies the commands. */
  isActive: boolean;
}

/** Runs a macro from the composer or the command menu. One that writes to the customer is shown first. */
export function MacroMenu({ conversation, macros, isActive }: MacroMenuProps) {
  const actionText = useActionText();
  const [isOpen, setOpen] = useState(false);
  const [previewed, setPreviewed] = useState<Macro>();
  const run = useMutation({
    mutationFn: ({ macro, isDraft = false }: { macro: Macro; isDraft?: boolean }) =>
      runMacro(conversation, macro, isDraft),
    onSuccess(draft, { macro }) {
      setPreviewed(undefined);
      toast.success(t("automation.macro.done", { title: macro.resource.title }));
      if (!draft) return;
      insertIntoDraft(conversation.conversation, draft);
      focusComposer(conversation.conversation);
    },
    onError: (error) => previewed || toast.error(errorMessage(error)),
  });
  function choose(name: string) {
    const macro = macros.find((one) => one.name === name);
    if (!macro || run.isPending) return;
    run.reset();
    if (macro.resource.actions.some(isReply)) setPreviewed(macro);
    else run.mutate({ macro });
  }
  const group = t("automation.macro.title");
  useCommands(
    [
      {
        id: "macro",
        label: t("automation.macro.run"),
        group: t("conversation.title"),
        icon: Zap,
        shortcut: "shift+m",
        run: () => setOpen(true),
      },
      ...macros.map(({ name, resource: { title, actions } }) => ({
        id: `macro.${name}`,
        label: title,
        group,
        keywords: group,
        icon: Zap,
        searchOnly: true,
        destructive: !actions.some(isReply) && actions.some(setsAside),
        run: () => choose(name),
      })),
    ],
    isActive,
  );
  const items = macros.map(({ name, resource }) => ({
    id: name,
    label: resource.title,
    description: resource.actions.map(({ type }) => actionLabel(type)).join(" · "),
  }));
  // After some actions, the user could no longer send the draft, or sending it would undo them.
  const canDraft = !previewed?.resource.actions.some((action) => setsAside(action) || givesAway(action));
  return (
    <>
      <Picker label={group} items={items} placement="top end" isOpen={isOpen} onOpenChange={setOpen} onSelect={choose}>
        <IconButton size="sm" icon={Zap} label={group} shortcut="shift+m" isPending={run.isPending} />
      </Picker>
      {previewed && (
        <Dialog
          isOpen
          title={previewed.resource.title}
          onOpenChange={() => setPreviewed(undefined)}
          footer={
            <>
              <Button slot="close">{t("common.cancel")}</Button>
              {canDraft && (
                <Button isDisabled={run.isPending} onPress={() => run.mutate({ macro: previewed, isDraft: true })}>
                  {t("automation.macro.draft")}
                </Button>
              )}
              <Button
                variant="primary"
                autoFocus
                isPending={run.isPending}
                onPress={() => run.mutate({ macro: previewed })}
              >
                {t("automation.macro.send")}
              </Button>
            </>
          }
        >
          <ol className={styles.summary}>
            {previewed.resource.actions.map((action, index) => {
              const Icon = ACTIONS[action.type].icon;
              return (
                // biome-ignore lint/suspicious/noArrayIndexKey: the list never changes.
                <li key={index}>
                  <Icon />
                  {actionText(action)}
                </li>
              );
            })}
          </ol>
          {run.error && <Banner tone="danger">{errorMessage(run.error)}</Banner>}
        </Dialog>
      )}
    </>
  );
}
