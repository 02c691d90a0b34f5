import { Copy, Play, Trash2 } from "lucide-react";
import { type KeyboardEvent, useEffect, useRef, useState } from "react";
import { Advanced, createScope, Hint } from "@/forms";
import { t } from "@/i18n";
import { Banner, IconButton, TextField } from "@/ui";
import { useEditor } from "../builder/store";
import { DeploymentFields, TimeoutFields } from "../DeploymentFields";
import { renameStep, updateStep } from "../flow/edits";
import { kindIcon, stepTitle } from "../flow/labels";
import { findStep, kindOf, START, STEPS_MAX, type Step } from "../flow/model";
import type { Problem } from "../flow/problem";
import { RouteFields } from "../ivr/RouteFields";
import type { BotEntry } from "../queries";
import { ToneIcon } from "../ToneIcon";
import styles from "./Inspector.module.css";
import { StepFields } from "./StepFields";

const NAME_MAX = 64;
const CONTROL = ":is(textarea, input, button[aria-haspopup]:not([data-secondary]))";

function StepHeader({ step }: { step: Step }) {
  const { draft, canEdit, set, editFlow, duplicate, remove } = useEditor();
  const [typed, setTyped] = useState<string>();
  const name = typed?.trim();
  const isTaken = name !== step.name && findStep(draft.flow, name);
  function rename() {
    if (isTaken) return;
    setTyped(undefined);
    if (!name || name === stepTitle(step, draft.flow.voice)) return;
    editFlow((flow) => renameStep(flow, step.name, name));
    set({ selected: name, focus: undefined });
  }
  return (
    <div className={styles.header}>
      <ToneIcon {...kindIcon(kindOf(step), draft.flow.voice)} />
      <TextField
        aria-label={t("bots.step.name")}
        maxLength={NAME_MAX}
        isReadOnly={!canEdit}
        errorMessage={isTaken ? t("settings.nameTaken") : undefined}
        className={styles.name}
        value={typed ?? stepTitle(step, draft.flow.voice)}
        onChange={setTyped}
        onBlur={rename}
        onKeyDown={(event) =>
          event.key === "Enter" && !event.nativeEvent.isComposing ? rename() : event.continuePropagation()
        }
      />
      {canEdit && (
        <>
          <IconButton
            size="sm"
            icon={Copy}
            label={t("bots.step.duplicate")}
            isDisabled={draft.flow.steps.length >= STEPS_MAX}
            onPress={() => duplicate(step)}
          />
          <IconButton size="sm" icon={Trash2} label={t("bots.step.delete")} onPress={() => remove(step.name)} />
        </>
      )}
    </div>
  );
}

function BotFields({ entry, errors }: { entry: BotEntry; errors: Problem[] }) {
  const { draft, canEdit, edit } = useEditor();
  const form = createScope({
    value: draft.bot,
    canEdit,
    errors,
    update: (change) => edit((current) => ({ ...current, bot: change(current.bot) }), START),
  });
  return (
    <>
      {entry.sharedWith.length > 0 && <Banner>{t("bots.shared", { names: entry.sharedWith.join(", ") })}</Banner>}
      <DeploymentFields form={form} />
      <Advanced>
        <TimeoutFields form={form} />
      </Advanced>
      {canEdit && <Hint>{t("bots.help")}</Hint>}
    </>
  );
}

/** The settings of the selected step, or those of the bot if the start is selected. */
export function Inspector({ entry, problems }: { entry: BotEntry; problems: Problem[] }) {
  const { draft, selected, added, focus, canEdit, select, editFlow } = useEditor();
  const body = useRef<HTMLDivElement>(null);
  const step = findStep(draft.flow, selected);
  const own = selected === added ? [] : problems.filter((problem) => problem.step === (step?.name ?? START));
  const errors = own.filter(({ isWarning }) => !isWarning);
  const general = own.filter(({ isWarning, pointer }) => isWarning || !pointer || pointer.startsWith("/flow"));

  useEffect(() => {
    if (focus?.on !== "inspector") return;
    // The menu that made the request keeps the page inert until it has closed.
    const frame = requestAnimationFrame(() => {
      const find = (selector: string) => body.current?.querySelector<HTMLElement>(selector);
      const control = find(`[data-invalid] ${CONTROL}`) ?? find(CONTROL);
      control?.closest("details")?.setAttribute("open", "");
      control?.focus();
    });
    return () => cancelAnimationFrame(frame);
  }, [focus]);

  function returnToCanvas({ key, target, currentTarget, nativeEvent }: KeyboardEvent) {
    if (key === "Escape" && !nativeEvent.isComposing && currentTarget.contains(target as Node))
      select(selected, "canvas");
  }

  const update = (change: (step: Step) => Step) => editFlow((flow) => updateStep(flow, selected, change), selected);
  return (
    // The key is the position, because renaming a step must not take the focus away.
    <div key={step && draft.flow.steps.indexOf(step)} role="none" onKeyDown={returnToCanvas}>
      {step ? (
        <StepHeader step={step} />
      ) : (
        <h2 className={styles.header}>
          <ToneIcon icon={Play} tone="neutral">
            {t("bots.start")}
          </ToneIcon>
        </h2>
      )}
      <div ref={body} className={styles.body}>
        {general.map(({ detail, isWarning }) => (
          <Banner key={detail} tone={isWarning ? "warning" : "danger"}>
            {detail}
          </Banner>
        ))}
        {step ? (
          <StepFields form={createScope({ value: step, canEdit, errors, update })} />
        ) : draft.routes ? (
          <RouteFields errors={errors} />
        ) : (
          <BotFields entry={entry} errors={errors} />
        )}
      </div>
    </div>
  );
}
