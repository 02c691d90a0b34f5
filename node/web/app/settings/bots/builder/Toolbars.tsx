import { Panel, useReactFlow } from "@xyflow/react";
import {
  ChevronDown,
  CircleAlert,
  Languages,
  Maximize,
  Network,
  Redo2,
  Trash2,
  TriangleAlert,
  Undo2,
  ZoomIn,
  ZoomOut,
} from "lucide-react";
import { COMMON_LANGUAGES, languageName } from "@/forms";
import { t } from "@/i18n";
import { Button, IconButton, Menu, MenuItem, MenuSeparator, MenuTrigger, SubmenuTrigger } from "@/ui";
import { keepLanguages, mapSteps } from "../flow/edits";
import { stepTitle } from "../flow/labels";
import { hasPositions } from "../flow/layout";
import { findStep, languagesOf } from "../flow/model";
import type { Problem } from "../flow/problem";
import styles from "./Canvas.module.css";
import { useEditor } from "./store";

function LanguageMenu() {
  const { draft, language, canEdit, set, editFlow } = useEditor();
  const used = [...new Set([...languagesOf(draft.flow), language])];
  const others = used.filter((code) => code !== language);
  const item = (code: string) => (
    <MenuItem key={code} onAction={() => set({ language: code })}>
      {languageName(code)}
    </MenuItem>
  );
  function remove() {
    editFlow((flow) => keepLanguages(flow, others));
    set({ language: others[0] });
  }
  return (
    <MenuTrigger>
      <Button variant="ghost" size="sm" icon={Languages} iconEnd={ChevronDown}>
        {languageName(language)}
      </Button>
      <Menu>
        {used.map(item)}
        <MenuSeparator />
        <SubmenuTrigger>
          <MenuItem icon={Languages} isDisabled={!canEdit}>
            {t("bots.language.add")}
          </MenuItem>
          <Menu>{COMMON_LANGUAGES.filter((code) => !used.includes(code)).map(item)}</Menu>
        </SubmenuTrigger>
        {canEdit && others.length > 0 && (
          <MenuItem icon={Trash2} isDanger onAction={remove}>
            {t("bots.language.remove", { language: languageName(language) })}
          </MenuItem>
        )}
      </Menu>
    </MenuTrigger>
  );
}

function ProblemMenu({ problems }: { problems: Problem[] }) {
  const { draft, select } = useEditor();
  const errors = problems.filter(({ isWarning }) => !isWarning).length;
  return (
    <MenuTrigger>
      <Button
        variant="ghost"
        size="sm"
        icon={errors ? CircleAlert : TriangleAlert}
        data-tone={errors ? "danger" : "warning"}
        className={styles.problem}
      >
        {t(errors ? "bots.errors" : "bots.warnings", { count: errors || problems.length })}
      </Button>
      <Menu placement="bottom end">
        {problems.map(({ step, pointer, detail, isWarning }) => (
          <MenuItem
            key={step + pointer + detail}
            icon={isWarning ? TriangleAlert : CircleAlert}
            description={detail}
            onAction={() => select(step, "inspector")}
          >
            {stepTitle(findStep(draft.flow, step) ?? { name: t("bots.start") }, draft.flow.voice)}
          </MenuItem>
        ))}
      </Menu>
    </MenuTrigger>
  );
}

/** The controls that float in the corners of the canvas. */
export function Toolbars({ problems }: { problems: Problem[] }) {
  const { draft, canEdit, past, future, undo, redo, editFlow } = useEditor();
  const { zoomIn, zoomOut, fitView } = useReactFlow();
  const tidy = () => editFlow((flow) => mapSteps(flow, ({ position: _, ...step }) => step));
  return (
    <>
      <Panel position="top-left" className={styles.toolbar}>
        <IconButton
          size="sm"
          icon={Undo2}
          label={t("common.undo")}
          shortcut="mod+z"
          isDisabled={!past.length}
          onPress={undo}
        />
        <IconButton
          size="sm"
          icon={Redo2}
          label={t("bots.redo")}
          shortcut="mod+shift+z"
          isDisabled={!future.length}
          onPress={redo}
        />
        <LanguageMenu />
      </Panel>
      {problems.length > 0 && (
        <Panel position="top-right" className={styles.toolbar}>
          <ProblemMenu problems={problems} />
        </Panel>
      )}
      <Panel position="bottom-left" className={styles.toolbar}>
        <IconButton size="sm" icon={ZoomOut} label={t("bots.zoomOut")} onPress={() => zoomOut()} />
        <IconButton size="sm" icon={ZoomIn} label={t("bots.zoomIn")} onPress={() => zoomIn()} />
        <IconButton size="sm" icon={Maximize} label={t("bots.fit")} onPress={() => fitView({ maxZoom: 1 })} />
        {canEdit && hasPositions(draft.flow) && (
          <Button variant="ghost" size="sm" icon={Network} onPress={tidy}>
            {t("bots.tidy")}
          </Button>
        )}
      </Panel>
    </>
  );
}
