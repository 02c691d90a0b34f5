import { AudioLines, Download, Ellipsis, Pencil, Plus, Trash2, Upload } from "lucide-react";
import { useState } from "react";
import { saveFile } from "@/contacts/actions";
import { displayName } from "@/data";
import {
  Actions,
  DeleteDialog,
  Excerpt,
  ItemTable,
  Loaded,
  RenameDialog,
  refreshSettings,
  SettingsPage,
  useAction,
  useCanWrite,
  usedBy,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { Button, EmptyState, formatClock, IconButton, Menu, MenuItem, MenuTrigger } from "@/ui";
import { PlayButton } from "../../phone/playback";
import { type BotEntry, draftOf } from "../queries";
import { RecordingDialog } from "./RecordingDialog";
import { deleteRecording, fetchRecording, RECORDING_KIND, recordingLabel, useRecordings } from "./recordings";

/** Returns the names of the IVRs that play a recording, in their published version or their draft. */
function usersOf(recording: string, entries: BotEntry[]): string[] {
  const stepsOf = (entry: BotEntry) => [...(entry.flow?.resource.steps ?? []), ...draftOf(entry).flow.steps];
  return entries
    .filter((entry) => stepsOf(entry).some(({ play = {} }) => Object.values(play).includes(recording)))
    .map(({ name }) => name);
}

export function RecordingsPage({ entries }: { entries: BotEntry[] }) {
  const { base } = usePageLocation();
  const canWrite = useCanWrite("flow");
  const [editing, setEditing] = useState<{ replaces?: string }>();
  const query = useRecordings();
  const [renaming, setRenaming] = useState<string>();
  const [deleting, setDeleting] = useState<string>();
  const [, run] = useAction();
  const menu = (name: string) => (
    <MenuTrigger>
      <IconButton icon={Ellipsis} label={t("bots.item.actions", { item: recordingLabel(name) })} />
      <Menu placement="bottom end">
        <MenuItem icon={Download} onAction={() => run(async () => saveFile(`${name}.wav`, await fetchRecording(name)))}>
          {t("common.download")}
        </MenuItem>
        <MenuItem icon={Pencil} isDisabled={!canWrite} onAction={() => setRenaming(name)}>
          {t("settings.rename")}
        </MenuItem>
        <MenuItem icon={Upload} isDisabled={!canWrite} onAction={() => setEditing({ replaces: name })}>
          {t("ivr.recording.replace")}
        </MenuItem>
        <MenuItem icon={Trash2} isDanger isDisabled={!canWrite} onAction={() => setDeleting(name)}>
          {t("common.delete")}
        </MenuItem>
      </Menu>
    </MenuTrigger>
  );
  const create = (
    <Button variant="primary" icon={Plus} onPress={() => setEditing({})}>
      {t("ivr.recording.new")}
    </Button>
  );
  return (
    <SettingsPage
      title={t("ivr.recordings")}
      description={t("ivr.recordings.hint")}
      back={base}
      actions={canWrite && create}
    >
      <Loaded query={query}>
        {(recordings) => (
          <ItemTable
            label={t("ivr.recordings")}
            items={recordings}
            rowKey={({ name }) => name}
            searchText={({ name }) => recordingLabel(name)}
            empty={
              <EmptyState
                icon={AudioLines}
                title={t("ivr.recordings.none")}
                description={t("ivr.recordings.noneHint")}
              />
            }
            columns={[
              {
                label: t("common.name"),
                cell: ({ name }) => (
                  <Actions>
                    <PlayButton
                      label={t("ivr.recording.playName", { name: recordingLabel(name) })}
                      load={() => fetchRecording(name)}
                    />
                    {recordingLabel(name)}
                  </Actions>
                ),
              },
              {
                label: t("ivr.recording.usedBy"),
                cell: ({ name }) => (
                  <Excerpt>
                    {usersOf(name, entries)
                      .map((flow) => displayName("bot", flow))
                      .join(", ") || "–"}
                  </Excerpt>
                ),
                isSecondary: true,
              },
              {
                label: t("ivr.recording.length"),
                cell: ({ duration_ms }) => formatClock(duration_ms),
                isCompact: true,
              },
              { label: "", cell: ({ name }) => menu(name), isCompact: true },
            ]}
          />
        )}
      </Loaded>
      {editing && <RecordingDialog {...editing} onClose={() => setEditing(undefined)} />}
      {renaming && (
        <RenameDialog
          kind={RECORDING_KIND}
          name={renaming}
          value={recordingLabel(renaming)}
          others={query.data}
          onClose={() => setRenaming(undefined)}
        />
      )}
      {deleting && (
        <DeleteDialog
          title={t("settings.delete", { name: recordingLabel(deleting) })}
          known={usedBy("flow", usersOf(deleting, entries))}
          onDelete={() => deleteRecording(deleting).then(refreshSettings)}
          onClose={() => setDeleting(undefined)}
        >
          {t("ivr.recording.delete.hint")}
        </DeleteDialog>
      )}
    </SettingsPage>
  );
}
