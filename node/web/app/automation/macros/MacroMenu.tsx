import type { Conversation } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Zap } from "lucide-react";
import { useState } from "react";
import { useSubmission } from "@/conversation/dialogs/useSubmission";
import { insertIntoDraft } from "@/conversation/drafts/drafts";
import { focusComposer } from "@/conversation/drafts/focus";
import { waitForSends } from "@/conversation/drafts/pending";
import { setAside } from "@/conversation/unseen";
import { conversationQuery, errorMessage, queryClient, refreshLists } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { warnBeforeLeaving } from "@/navigation/leaving";
import { Banner, Button, Dialog, IconButton, Picker, toast } from "@/ui";
import { actionLabel } from "../actions/model";
import { MacroSummary } from "./MacroSummary";
import { givesAway, type Macro, replies, requestMacro, setsAside } from "./run";

/** Runs a macro without overtaking the user's messages or hiding the customer's. Its reply joins the draft if it `isDraft`. */
async function runMacro(shown: Conversation, macro: Macro, isDraft = false, onDone?: () => void): Promise<void> {
  const id = shown.conversation;
  const request = () => requestMacro(id, macro, isDraft);
  const { data, wasDone } = await warnBeforeLeaving(
    setsAside(macro) ? setAside(shown, request) : waitForSends(shown).then(request),
  );
  void queryClient.invalidateQueries({ queryKey: conversationQuery(id).queryKey });
  refreshLists();
  // A dialog must close before the composer can take the focus.
  onDone?.();
  toast.success(t(wasDone ? "automation.macro.wasDone" : "automation.macro.done", { title: macro.resource.title }));
  if (!data.draft) return;
  insertIntoDraft(id, data.draft);
  focusComposer(id);
}

function Preview({ conversation, macro, onClose }: { conversation: Conversation; macro: Macro; onClose: () => void }) {
  const run = useSubmission((isDraft: boolean) => runMacro(conversation, macro, isDraft, onClose), onClose);
  // After some actions, the user could no longer send the draft, or sending it would undo them.
  const canDraft = !setsAside(macro) && !givesAway(macro);
  return (
    <Dialog
      isOpen
      title={macro.resource.title}
      onOpenChange={onClose}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          {canDraft && (
            <Button isDisabled={run.isPending} onPress={() => run.mutate(true)}>
              {t("automation.macro.draft")}
            </Button>
          )}
          <Button variant="primary" autoFocus isPending={run.isPending} onPress={() => run.mutate(false)}>
            {t("automation.macro.send")}
          </Button>
        </>
      }
    >
      <MacroSummary macro={macro} />
      {run.error && <Banner tone="danger">{errorMessage(run.error)}</Banner>}
    </Dialog>
  );
}

interface MacroMenuProps {
  conversation: Conversation;
  macros: Macro[];
  /** Whether the conversation has the keyboard, and so supplies the commands. */
  isActive: boolean;
}

/** Runs a macro from the composer or the command menu. One that writes to the customer is shown first. */
export function MacroMenu({ conversation, macros, isActive }: MacroMenuProps) {
  const [isOpen, setOpen] = useState(false);
  const [previewed, setPreviewed] = useState<Macro>();
  const run = useMutation({
    mutationFn: (macro: Macro) => runMacro(conversation, macro),
    // By then, the user may be in another conversation.
    onError: (error, { resource: { title } }) =>
      toast.error(t("automation.macro.failed", { title, number: conversation.number }), {
        description: errorMessage(error),
      }),
  });
  function choose(name: string) {
    const macro = macros.find((one) => one.name === name);
    if (!macro || run.isPending) return;
    if (replies(macro)) setPreviewed(macro);
    else run.mutate(macro);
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
      ...macros.map((macro) => ({
        id: `macro.${macro.name}`,
        label: macro.resource.title,
        group,
        keywords: group,
        icon: Zap,
        searchOnly: true,
        destructive: !replies(macro) && setsAside(macro),
        run: () => choose(macro.name),
      })),
    ],
    isActive,
  );
  const items = macros.map(({ name, resource }) => ({
    id: name,
    label: resource.title,
    description: resource.actions.map(({ type }) => actionLabel(type)).join(" · "),
  }));
  return (
    <>
      <Picker label={group} items={items} placement="top end" isOpen={isOpen} onOpenChange={setOpen} onSelect={choose}>
        <IconButton size="sm" icon={Zap} label={group} shortcut="shift+m" isPending={run.isPending} />
      </Picker>
      {previewed && <Preview conversation={conversation} macro={previewed} onClose={() => setPreviewed(undefined)} />}
    </>
  );
}
