import clsx from "clsx";
import { CornerLeftUp, Headset, Plus, Spline, Unlink } from "lucide-react";
import type { SyntheticEvent } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import { Menu, MenuItem, MenuSeparator, MenuTrigger, SubmenuTrigger } from "@/ui";
import { connect } from "../flow/edits";
import { kindIcon, kindsFor, stepTitle, term } from "../flow/labels";
import type { Link } from "../flow/layout";
import { findStep, kindOf, type Port, START, STEPS_MAX, UNCONNECTED } from "../flow/model";
import { ToneIcon } from "../ToneIcon";
import styles from "./Canvas.module.css";
import { useEditor, useEditorSlice, useIsVoice } from "./store";

function Items({ port, isConnected }: { port: Port; isConnected: boolean }) {
  const { draft, add, editFlow } = useEditor();
  const { steps, voice } = draft.flow;
  const connectTo = (target: string) => editFlow((flow) => connect(flow, port, target));
  return (
    <>
      {kindsFor(voice).map((kind) => (
        <MenuItem
          key={kind}
          leading={<ToneIcon {...kindIcon(kind, voice)} />}
          isDisabled={steps.length >= STEPS_MAX}
          onAction={() => add(port, kind)}
        >
          {term(`bots.kind.${kind}`, voice)}
        </MenuItem>
      ))}
      <MenuSeparator />
      <SubmenuTrigger>
        <MenuItem leading={<ToneIcon icon={Spline} tone="neutral" />} isDisabled={!steps.length}>
          {t("bots.connect")}
        </MenuItem>
        <Menu>
          {steps.map((step) => (
            <MenuItem key={step.name} icon={kindIcon(kindOf(step), voice).icon} onAction={() => connectTo(step.name)}>
              {stepTitle(step, voice)}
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
  const voice = useIsVoice();
  const title = useEditorSlice(({ draft }) => stepTitle(findStep(draft.flow, link.target) ?? { name: "" }, voice));
  const handsOff = link.isOptional && !link.target;
  const target = title || term(handsOff ? "bots.default.handoff" : "bots.unconnected", voice);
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
