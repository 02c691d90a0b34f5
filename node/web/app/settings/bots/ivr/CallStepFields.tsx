/** The inspector's fields for the steps of an IVR. */

import { namedChoices } from "@/data";
import {
  ChoiceField,
  DurationField,
  Hint,
  ListField,
  NumberField,
  type OneProps,
  QueueField,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { useEditor } from "../builder/store";
import { attribute } from "../flow/expressions";
import { KEYS, variablesOf } from "../flow/model";
import { actionOf, ItemList, MessageField, type StepProps, TargetField } from "../inspector/fields";
import { LabelField } from "../inspector/QuestionFields";
import styles from "./Ivr.module.css";

function CallQueue(props: Omit<OneProps, "label">) {
  return <QueueField isOptional label={t("bots.handoff.queue")} placeholder={t("ivr.handoff.default")} {...props} />;
}

export function Interruption({ form }: StepProps) {
  return <Checkbox {...form.flag("uninterruptible")}>{t("ivr.uninterruptible")}</Checkbox>;
}

export function MenuFields({ form }: StepProps) {
  const choose = actionOf(form, "choose");
  const options = choose.at("options");
  const unused = KEYS.find((key) => !options.value.some((option) => option.key === key));
  /** Assigns a key. An option that already has it gets the other one in exchange. */
  const swap = (from: string | null | undefined, to: string) =>
    options.set(
      options.value.map((option) => ({
        ...option,
        key: option.key === from ? to : option.key === to ? from : option.key,
      })),
    );
  return (
    <>
      <ItemList kind="option" form={options} initial={{ value: "", key: unused, next: options.value.at(-1)?.next }}>
        {(option, index) => (
          <>
            <div className={styles.option}>
              <Select
                aria-label={t("ivr.key")}
                items={KEYS.map((id) => ({ id, label: id }))}
                isDisabled={!form.canEdit}
                value={option.value.key}
                onChange={(key) => swap(option.value.key, key)}
              />
              <LabelField option={option} number={index + 1} />
            </div>
            <TargetField form={form} pointer={`/choose/options/${index}/next`} />
          </>
        )}
      </ItemList>
      <Checkbox description={t("ivr.speech.menu")} {...actionOf(form, "input").flag("speech")}>
        {t("ivr.speech")}
      </Checkbox>
      <TextField label={t("bots.saveTo")} placeholder={t("common.optional")} {...choose.text("save_to")} />
    </>
  );
}

export function DigitsFields({ form }: StepProps) {
  const ask = actionOf(form, "ask");
  const input = actionOf(form, "input");
  const { sensitive, terminator = "#" } = input.value;
  function setSensitive(next: boolean) {
    input.patch({ sensitive: next, speech: false });
    ask.patch({ skip_if_known: undefined });
  }
  const hint = sensitive
    ? t("ivr.sensitive.use", { variable: `{{ sensitive.${ask.value.save_to} }}` })
    : t("bots.saveTo.hint");
  return (
    <>
      <TextField
        label={t("bots.saveTo")}
        description={hint}
        {...ask.text("save_to")}
        onChange={ask.at("save_to").set}
      />
      <div className={styles.columns}>
        <NumberField label={t("ivr.digits.min")} placeholder="1" min={1} max={32} {...input.field("min_digits")} />
        <NumberField label={t("ivr.digits.max")} placeholder="32" min={1} max={32} {...input.field("max_digits")} />
        <Select
          label={t("ivr.terminator")}
          items={[
            { id: "#", label: "#" },
            { id: "*", label: "*" },
            { id: "none", label: t("common.none") },
          ]}
          isDisabled={!form.canEdit}
          value={terminator || "none"}
          onChange={(id) => input.patch({ terminator: id === "none" ? "" : id })}
        />
      </div>
      <Checkbox description={t("ivr.sensitive.hint")} {...input.flag("sensitive")} onChange={setSensitive}>
        {t("ivr.sensitive")}
      </Checkbox>
      <Checkbox {...input.flag("speech")} isDisabled={sensitive || !form.canEdit}>
        {t("ivr.speech")}
      </Checkbox>
    </>
  );
}

export function Unanswered({ form }: StepProps) {
  return (
    <>
      <TargetField form={form} pointer="/input/on_no_input" />
      <TargetField form={form} pointer="/input/on_invalid" />
    </>
  );
}

export function InputDetails({ form }: StepProps) {
  const input = actionOf(form, "input");
  const ask = actionOf(form, "ask");
  return (
    <>
      <NumberField label={t("ivr.attempts")} placeholder="3" min={1} max={9} {...input.field("attempts")} />
      <DurationField
        label={t("ivr.input.timeout")}
        units={["second"]}
        defaultMs={5000}
        {...input.field("timeout_ms")}
      />
      {form.value.ask && (
        <>
          <DurationField
            label={t("ivr.input.digitTimeout")}
            units={["second"]}
            defaultMs={3000}
            {...input.field("digit_timeout_ms")}
          />
          <Select
            label={t("bots.ask.type")}
            items={(["text", "number", "tel", "date"] as const).map((id) => ({ id, label: t(`bots.ask.${id}`) }))}
            {...ask.field("type")}
            value={ask.value.type ?? "text"}
          />
        </>
      )}
    </>
  );
}

export function QueueCheckFields({ form }: StepProps) {
  const check = actionOf(form, "check_queue");
  return (
    <>
      <CallQueue description={t("ivr.check.hint")} {...check.field("queue")} />
      <Checkbox {...check.flag("announce")}>{t("ivr.check.announce")}</Checkbox>
      <TargetField form={form} pointer="/next" />
      <TargetField form={form} pointer="/check_queue/on_closed" />
    </>
  );
}

export function CallbackFields({ form }: StepProps) {
  const callback = actionOf(form, "callback");
  const numbers = variablesOf(useEditor().draft.flow).map((label) => ({ id: attribute(label), label }));
  return (
    <>
      <CallQueue {...callback.field("queue")} />
      <ChoiceField
        isOptional
        label={t("ivr.callback.number")}
        placeholder={t("ivr.subject.attributes.phone")}
        description={t("ivr.callback.hint")}
        items={numbers}
        {...callback.field("number")}
      />
      <TargetField form={form} pointer="/callback/on_failure" />
    </>
  );
}

export function VoicemailFields({ form }: StepProps) {
  return (
    <>
      <CallQueue {...actionOf(form, "voicemail").field("queue")} />
      <Hint>{t("ivr.voicemail.hint")}</Hint>
    </>
  );
}

export function TextMessageFields({ form }: StepProps) {
  const message = actionOf(form, "send_message");
  const accounts = (useResourceList("channel").data ?? []).filter(({ resource }) => !resource.email && !resource.push);
  return (
    <>
      <MessageField label={t("bots.message")} form={message.at("text")} />
      <ChoiceField
        label={t("ivr.text.account")}
        items={namedChoices("channel", accounts)}
        {...message.field("account")}
      />
      <ListField
        label={t("ivr.text.prefixes")}
        description={t("ivr.text.prefixes.hint")}
        {...message.field("prefixes")}
      />
      <CallQueue description={t("ivr.text.queue.hint")} {...message.field("queue")} />
      <TargetField form={form} pointer="/next" />
      <TargetField form={form} pointer="/send_message/on_failure" />
    </>
  );
}
