import { useState } from "react";
import { MacroSummary } from "@/automation/macros/MacroSummary";
import { type Macro, replies, requestMacro, resolves, setsAside, takesOver } from "@/automation/macros/run";
import { FormDialog } from "@/conversation/dialogs/FormDialog";
import { useResources } from "@/data";
import { t } from "@/i18n";
import { Banner, Dialog, PickerList } from "@/ui";
import { Audience, audienceOf } from "./Audience";
import { runBulk } from "./run";
import { type BulkDialogProps, closeDialog } from "./state";

function Confirmation({ macro, conversations, selection }: BulkDialogProps & { macro: Macro }) {
  const audience = replies(macro) ? audienceOf(conversations, takesOver(macro)) : undefined;
  const endsLive = resolves(macro) && conversations.some(({ live, status }) => live && status !== "resolved");
  function submit() {
    const changes = conversations.map((conversation) => ({
      conversation,
      update: {},
      request: { send: () => requestMacro(conversation.conversation, macro), setsAside: setsAside(macro) },
    }));
    void runBulk("macro", changes, selection);
  }
  return (
    <FormDialog
      size="md"
      title={macro.resource.title}
      description={t("inbox.bulk.macroHint", { count: audience?.reached.length ?? conversations.length })}
      submitLabel={audience ? t("inbox.bulk.runAndSend", { count: audience.count }) : t("inbox.bulk.run")}
      isDanger={endsLive}
      isDisabled={audience?.count === 0}
      onSubmit={submit}
      onClose={closeDialog}
    >
      <MacroSummary macro={macro} />
      {audience && <Audience {...audience} />}
      {endsLive && <Banner tone="warning">{t("inbox.bulk.liveHint")}</Banner>}
    </FormDialog>
  );
}

/** Chooses a macro for several conversations, and then asks for confirmation. */
export function MacroDialog(props: BulkDialogProps) {
  const macros = useResources("macro").data ?? [];
  const [macro, setMacro] = useState<Macro>();
  if (macro) return <Confirmation {...props} macro={macro} />;
  return (
    <Dialog
      isOpen
      size="sm"
      title={t("inbox.bulk.macro", { count: props.conversations.length })}
      onOpenChange={closeDialog}
    >
      <PickerList
        label={t("automation.macro.title")}
        items={macros.map(({ name, resource }) => ({ id: name, label: resource.title }))}
        onSelect={(id) => setMacro(macros.find(({ name }) => name === id))}
      />
    </Dialog>
  );
}
