import type { ComponentType } from "react";
import { CustomerDialog } from "./CustomerDialog";
import { ChannelDialog, EmailTranscriptDialog, ExternalDialog, HealthDialog } from "./channels";
import { BlockDialog, MergeContactDialog, SpamAndBlockDialog } from "./contact";
import { DownloadFilesDialog } from "./DownloadFilesDialog";
import { ResolveDialog, SpamDialog, SubjectDialog, SummaryDialog } from "./details";
import { FindDialog } from "./FindDialog";
import type { ConversationDialogProps } from "./FormDialog";
import { MergeDialog } from "./MergeDialog";
import { RemindDialog } from "./RemindDialog";
import { InviteDialog, TransferDialog } from "./transfer";
import { DeleteDialog, EraseDialog } from "./trash";

const DIALOGS = {
  resolve: ResolveDialog,
  spam: SpamDialog,
  delete: DeleteDialog,
  erase: EraseDialog,
  remind: RemindDialog,
  downloadFiles: DownloadFilesDialog,
  subject: SubjectDialog,
  summary: SummaryDialog,
  transfer: TransferDialog,
  consult: (props) => <InviteDialog {...props} kind="consult" />,
  conference: (props) => <InviteDialog {...props} kind="conference" />,
  external: ExternalDialog,
  channel: ChannelDialog,
  emailTranscript: EmailTranscriptDialog,
  health: HealthDialog,
  find: FindDialog,
  merge: MergeDialog,
  customer: CustomerDialog,
  mergeContact: MergeContactDialog,
  block: BlockDialog,
  spamAndBlock: SpamAndBlockDialog,
} satisfies Record<string, ComponentType<ConversationDialogProps>>;

export type DialogName = keyof typeof DIALOGS;

/** The entry point of the header's dialogs, which are loaded together on first use. */
export function ConversationDialog({ name, ...props }: ConversationDialogProps & { name: DialogName }) {
  const Dialog = DIALOGS[name];
  return <Dialog {...props} />;
}
