import clsx from "clsx";
import { CornerLeftUp, Headset, Plus, Spline, Unlink } from "lucide-react";
import type { SyntheticEvent } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import { Menu, MenuItem, MenuSeparator, MenuTrigger, SubmenuTrigger } from "@/ui";
import { connect } from "../flow/edits";
import { KINDS, stepTitle } from "../flow/labels";
import type { Link } from "../flow/layout";
import { findStep, kindOf, type Port, START, STEPS_MAX, type StepKind, UNCONNECTED } from "../flow/model";
import { ToneIcon } from "../ToneIcon";
import styles from "./Canvas.module.css";
import { useEditor, useEditorSlice } from "./store";

function Items({ port, isConnected }: { port: Port; isConnected: boolean }) {
  const { draft, add, editFlow } = useEditor();
  const { steps } = draft.flow;
  const connectTo = (target: string) => editFlow((flow) => connect(flow, port, target));
  return (
    <>
      {(Object.keys(KINDS) as StepKind[]).map((kind) => (
        <MenuItem
          key={kind}
          leading={<ToneIcon {...KINDS[kind]} />}
          isDisabled={steps.length >= STEPS_MAX}
          onAction={() => add(port, kind)}
        >
          {t(`bots.kind.${kind}`)}
        </MenuItem>
      ))}
      <MenuSeparator />
      <SubmenuTrigger>
        <MenuItem leading={<ToneIcon icon={Spline} tone="neutral" />} isDisabled={!steps.length}>
          {t("bots.connect")}
        </MenuItem>
        <Menu>
          {steps.map((step) => (
            <MenuItem key={step.name} icon={KINDS[kindOf(step)].icon} onAction={() => connectTo(step.name)}>
              {stepTitle(step)}
            </MenuItem>
          ))}
        </Menu>
      </SubmenuTrigger>
      {isConnected && port.step !== START && (
        <MenuItem leading={<ToneIcon icon={Unlink} tone="neutral" />} onAction={() => connectTo(UNCONNECTED)}>
          {t("bots.disconnect")}
        </MenuItem>
      )}
    </>
  );
}

/** React events bubble from the menu's portal to the step, which would select or move it. */
function keepInMenu(event: SyntheticEvent) {
  if (!event.currentTarget.contains(event.target as Node)) event.stopPropagation();
}

/** The button below an output, which adds a step there or connects it to an existing one. */
export function OutputButton({ step, link, label }: { step: string; link: Link; label: string }) {
  const canEdit = useEditorSlice((editor) => editor.canEdit);
  const title = useEditorSlice(({ draft }) => stepTitle(findStep(draft.flow, link.target) ?? { name: "" }));
  const handsOff = link.isOptional && !link.target;
  const target = title || t(handsOff ? "bots.default.handoff" : "bots.unconnected");
  const hasLine = link.target && !link.isLoop;
  const Icon = link.isLoop ? CornerLeftUp : handsOff ? Headset : Plus;
  if (hasLine && !canEdit) return null;
  return (
    <div role="none" className={clsx("nodrag nopan", styles.below)} onClick={keepInMenu} onKeyDown={keepInMenu}>
      <MenuTrigger>
        <Button
          aria-label={t("bots.output", { output: label, target })}
          isDisabled={!canEdit}
          data-missing={!(link.target || handsOff) || undefined}
          className={styles.add}
        >
          <Icon size={12} />
          {!hasLine && (
            <span title={target} className="truncate">
              {target}
            </span>
          )}
        </Button>
        <Menu placement="end top" className={styles.menu}>
          <Items port={{ step, pointer: link.pointer }} isConnected={Boolean(link.target)} />
        </Menu>
      </MenuTrigger>
    </div>
  );
}
