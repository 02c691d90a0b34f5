import { ReactFlowProvider } from "@xyflow/react";
import { ArrowLeft, Undo2 } from "lucide-react";
import { useState } from "react";
import { errorMessage } from "@/data";
import { Actions, isConflict, refreshSettings, useAction, useCanWrite, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import {
  Badge,
  Banner,
  Button,
  LinkButton,
  MenuItem,
  PageHeader,
  Tab,
  TabList,
  TabPanel,
  Tabs,
  toast,
  usePageTitle,
} from "@/ui";
import { BotMenu, StatusBadge } from "../BotActions";
import { Inspector } from "../inspector/Inspector";
import { CallPreview } from "../ivr/CallPreview";
import { type BotEntry, deleteDraft, draftOf, useBots } from "../queries";
import styles from "./Builder.module.css";
import { Canvas } from "./Canvas";
import { FlowHistory } from "./FlowHistory";
import { useProblems } from "./problems";
import { createEditor, EditorContext, useEditor } from "./store";
import { TestChat } from "./TestChat";
import { type Autosave, useAutosave } from "./useAutosave";
import { usePublishing } from "./usePublishing";

interface WorkspaceProps {
  entry: BotEntry;
  /** Starts again from what the server has stored. */
  onReload: () => unknown;
}

function SaveFailure({ autosave: { error, save }, onReload }: { autosave: Autosave; onReload: () => unknown }) {
  const action = isConflict(error) ? (
    <Actions>
      <Button size="sm" onPress={onReload}>
        {t("bots.conflict.theirs")}
      </Button>
      <Button size="sm" onPress={() => save({ overwrite: true })}>
        {t("bots.conflict.mine")}
      </Button>
    </Actions>
  ) : (
    <Button size="sm" onPress={() => save()}>
      {t("common.retry")}
    </Button>
  );
  return (
    <Banner tone="danger" title={t("bots.notSaved")} action={action} className={styles.failure}>
      {isConflict(error) ? t("bots.conflict") : errorMessage(error)}
    </Banner>
  );
}

function Workspace({ entry, onReload }: WorkspaceProps) {
  const { base, title: group } = usePageLocation();
  const { canEdit, tab, set, select, edit, undo, redo } = useEditor();
  const autosave = useAutosave(entry);
  const publishing = usePublishing(entry, autosave);
  const { problems, blockers } = useProblems(entry, publishing.rejected);
  const [dialog, run] = useAction();
  usePageTitle(entry.label);
  useCommands(
    [
      { id: "bots.undo", label: t("common.undo"), group, shortcut: "mod+z", run: undo },
      { id: "bots.redo", label: t("bots.redo"), group, shortcut: "mod+shift+z", run: redo },
      { id: "bots.save", label: t("common.save"), group, shortcut: "mod+s", run: () => autosave.save() },
    ],
    canEdit,
  );

  function publish() {
    if (!blockers[0]) return publishing.publish();
    select(blockers[0].step, "inspector");
    toast.error(t("bots.fixFirst"));
  }

  function discard() {
    const question = { title: t("bots.discard"), body: t("bots.discard.hint"), confirmLabel: t("settings.discard") };
    async function reset() {
      await deleteDraft(entry.name);
      const published = draftOf({ ...entry, draft: undefined });
      edit(() => published);
      return published;
    }
    void run(() => autosave.consume(reset), { question });
  }

  const isIvr = entry.type === "ivr";
  const saveState = autosave.error ? "bots.notSaved" : autosave.isDirty ? "bots.saving" : "bots.saved";
  return (
    <div data-full-width className={styles.builder}>
      <PageHeader
        title={entry.label}
        start={<LinkButton href={base} variant="ghost" size="sm" icon={ArrowLeft} aria-label={t("common.back")} />}
        meta={<StatusBadge entry={entry} />}
      >
        {autosave.hasDraft && <span className={styles.saveState}>{t(saveState)}</span>}
        {entry.flow && <FlowHistory name={entry.flow.name} />}
        <BotMenu entry={entry}>
          {entry.flow && autosave.hasDraft && (
            <MenuItem icon={Undo2} onAction={discard}>
              {t("bots.discard")}
            </MenuItem>
          )}
        </BotMenu>
        {canEdit ? (
          <Button
            variant="primary"
            isDisabled={(isIvr ? entry.status !== "draft" : entry.status === "live") && !autosave.hasDraft}
            isPending={publishing.isPending}
            onPress={publish}
          >
            {t("bots.publish")}
          </Button>
        ) : (
          <Badge>{t("settings.readOnly")}</Badge>
        )}
      </PageHeader>
      {Boolean(autosave.error) && <SaveFailure autosave={autosave} onReload={onReload} />}
      <div className={styles.panes}>
        <ReactFlowProvider>
          <Canvas problems={problems} />
        </ReactFlowProvider>
        <Tabs
          className={styles.side}
          selectedKey={tab}
          onSelectionChange={(key) => set({ tab: key === "test" ? "test" : "edit", focus: undefined })}
        >
          <TabList aria-label={entry.label} className={styles.tabs}>
            <Tab id="edit">{t("common.edit")}</Tab>
            <Tab id="test" isDisabled={!canEdit}>
              {t(isIvr ? "ivr.preview" : "bots.test")}
            </Tab>
          </TabList>
          <TabPanel id="edit" className={styles.panel}>
            <Inspector entry={entry} problems={problems} />
          </TabPanel>
          <TabPanel id="test" shouldForceMount className={styles.panel}>
            {isIvr ? <CallPreview blockers={blockers} /> : <TestChat blockers={blockers} />}
          </TabPanel>
        </Tabs>
      </div>
      {dialog}
      {autosave.dialog}
      {publishing.dialog}
    </div>
  );
}

function Session(props: WorkspaceProps) {
  const canEdit = useCanWrite("flow");
  const [store] = useState(() => createEditor(draftOf(props.entry), canEdit));
  return (
    <EditorContext value={store}>
      <Workspace {...props} />
    </EditorContext>
  );
}

/** The page that edits, tests and publishes a flow bot or an IVR. */
export function Builder({ entry }: { entry: BotEntry }) {
  const [reloads, setReloads] = useState(0);
  // Reading the cache here ensures that a reload renders with the refetched draft, even before the parent does.
  const latest = useBots().data?.find(({ name }) => name === entry.name) ?? entry;
  return (
    <Session key={reloads} entry={latest} onReload={() => refreshSettings().then(() => setReloads(reloads + 1))} />
  );
}
