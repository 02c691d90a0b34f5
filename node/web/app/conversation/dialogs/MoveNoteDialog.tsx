import { type Conversation, randomId, type Schemas, type TranscriptEntry } from "@kaiwa/sdk";
import { useState } from "react";
import { api, refresh, unwrap, useDirectory, useSession } from "@/data";
import { t } from "@/i18n";
import { Banner, toast } from "@/ui";
import { accessTo } from "../access";
import { attempt } from "../operations";
import { ConversationPicker } from "./ConversationPicker";
import { FormDialog } from "./FormDialog";

type Place = Pick<TranscriptEntry, "conversation" | "seq">;

/** Writes the copy first, so that a failure cannot lose the note. A retry with the same `key` writes no second one. */
async function move(from: Place, conversation: string, body: Schemas["NoteBody"], key: string): Promise<Place> {
  const request = {
    params: { path: { conversation } },
    body,
    headers: { "Idempotency-Key": `${key}-${conversation}` },
  };
  const { seq } = await unwrap(api.POST("/v1/conversations/{conversation}/notes", request));
  const path = { conversation: from.conversation, seq: from.seq };
  await unwrap(api.DELETE("/v1/conversations/{conversation}/entries/{seq}", { params: { path } }));
  for (const id of [from.conversation, conversation]) refresh({ queryKey: ["entries", id] });
  return { conversation, seq: seq ?? 0 };
}

/** Moves the user's own note, whose content is `body`, to another conversation. */
export function MoveNoteDialog({ entry, body, onClose }: { entry: Place; body: Schemas["Text"]; onClose: () => void }) {
  const session = useSession();
  const agents = useDirectory().data?.agents ?? [];
  const [target, setTarget] = useState<Conversation>();
  const [key] = useState(() => String(randomId()));
  const canNote = target && accessTo(target, session).canNote;
  // An entry keeps its mentions only as text.
  const mentioned = agents.filter(
    ({ agent, name, bot, disabled }) => !bot && !disabled && agent !== session.agent && body.text.includes(`@${name}`),
  );

  async function submit() {
    if (!target) return;
    const moved = await move(entry, target.conversation, { body, mentions: mentioned.map(({ agent }) => agent) }, key);
    toast(t("conversation.moveNote.done", { number: target.number }), {
      undo: () => attempt(() => move(moved, entry.conversation, { body }, key)),
    });
  }
  return (
    <FormDialog
      size="md"
      title={t("conversation.moveNote.title")}
      description={t("conversation.moveNote.hint")}
      submitLabel={t("conversation.moveNote.submit")}
      isDisabled={!canNote}
      onSubmit={submit}
      onClose={onClose}
    >
      <ConversationPicker
        except={entry.conversation}
        suggest={{ status: "open,pending,snoozed", sort: "updated" }}
        value={target}
        onChange={setTarget}
      />
      {target && !canNote && <Banner tone="warning">{t("composer.blocked.note")}</Banner>}
      {canNote && mentioned.length > 0 && (
        <Banner>{t("conversation.moveNote.mentions", { names: mentioned.map(({ name }) => name).join(", ") })}</Banner>
      )}
    </FormDialog>
  );
}
