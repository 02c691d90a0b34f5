import type { Schemas } from "@kaiwa/sdk";
import { ListField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { useEditor } from "../builder/store";
import { term, textIn } from "../flow/labels";
import { variablesOf } from "../flow/model";
import { actionOf, ItemList, MessageField, type StepProps, TargetField, withText } from "./fields";
import styles from "./Inspector.module.css";

/** The types of answers, each with the variable that it is usually saved to. */
const ANSWER_TYPES = { text: "answer", email: "email", tel: "phone", number: "number", date: "date" } as const;
type AnswerType = keyof typeof ANSWER_TYPES;

export function AskFields({ form }: StepProps) {
  const { draft, added } = useEditor();
  const ask = actionOf(form, "ask");
  const { type = "text", save_to } = ask.value;
  function setType(next: AnswerType) {
    // Other steps may already refer to the variable of an older step.
    const isDefault = added === form.value.name && (/^answer(_\d+)?$/.test(save_to) || save_to === ANSWER_TYPES[type]);
    const renames = isDefault && !variablesOf(draft.flow).includes(ANSWER_TYPES[next]);
    ask.patch({ type: next, past: undefined, save_to: renames ? ANSWER_TYPES[next] : save_to });
  }
  return (
    <>
      <MessageField label={t("bots.ask.question")} form={form.at("say")} />
      <Select
        label={t("bots.ask.type")}
        items={(Object.keys(ANSWER_TYPES) as AnswerType[]).map((id) => ({ id, label: t(`bots.ask.${id}`) }))}
        isDisabled={!form.canEdit}
        value={type}
        onChange={setType}
      />
      {type === "date" && <Checkbox {...ask.flag("past")}>{t("bots.ask.past")}</Checkbox>}
      <TextField
        label={t("bots.saveTo")}
        description={t("bots.saveTo.hint")}
        {...ask.text("save_to")}
        onChange={ask.at("save_to").set}
      />
      <Checkbox {...ask.flag("skip_if_known")}>{t("bots.ask.skip")}</Checkbox>
    </>
  );
}

export function AskDetails({ form }: StepProps) {
  const ask = actionOf(form, "ask");
  return (
    <>
      <MessageField
        label={t("bots.ask.retry")}
        placeholder={t("bots.default.repeat")}
        rows={2}
        form={ask.at("retry")}
      />
      <TextField
        label={t("bots.ask.pattern")}
        description={t("bots.ask.pattern.hint")}
        placeholder="[0-9]{5}"
        className={styles.code}
        {...ask.text("pattern")}
      />
    </>
  );
}

export function LabelField({ option, number }: { option: Scope<Schemas["FlowOption"]>; number: number }) {
  const { draft, language } = useEditor();
  const { value, label } = option.value;
  const text = label ? (label[language] ?? "") : value;
  function change(next: string) {
    const texts = withText(label, language, next);
    // The stored value follows the label that it was copied from.
    option.patch({ label: texts, value: !value || label?.[language] === value ? next : value });
  }
  const name = term("bots.output.option", draft.flow.voice, { number });
  return (
    <TextField
      aria-label={name}
      placeholder={textIn(label, language) || value || name}
      maxLength={200}
      isReadOnly={!option.canEdit}
      errorMessage={option.errors.find(({ pointer }) => pointer !== "/next")?.detail}
      value={text}
      onChange={change}
    />
  );
}

export function ChooseFields({ form }: StepProps) {
  const choose = actionOf(form, "choose");
  const options = choose.at("options");
  return (
    <>
      <MessageField label={t("bots.ask.question")} form={form.at("say")} />
      <ItemList kind="option" form={options} initial={{ value: "", next: options.value.at(-1)?.next }}>
        {(option, index) => (
          <>
            <LabelField option={option} number={index + 1} />
            <TargetField form={form} pointer={`/choose/options/${index}/next`} />
          </>
        )}
      </ItemList>
      <TargetField form={form} pointer="/choose/on_other" />
      <TextField label={t("bots.saveTo")} placeholder={t("common.optional")} {...choose.text("save_to")} />
    </>
  );
}

export function ChooseDetails({ form }: StepProps) {
  const { draft, language } = useEditor();
  const options = actionOf(form, "choose").at("options");
  return options.value.map(({ label, helpful }, index) => {
    const option = options.at(index);
    const name = term("bots.output.option", draft.flow.voice, { number: index + 1 });
    const title = textIn(label, language) || name;
    return (
      <fieldset key={name} aria-label={title} className={styles.item}>
        <strong>{title}</strong>
        <ListField label={t("bots.option.examples")} {...option.field("examples")} />
        <TextField label={t("bots.option.value")} {...option.text("value")} onChange={option.at("value").set} />
        {!draft.flow.voice && (
          <Select
            label={t("bots.option.feedback")}
            items={[
              { id: "none", label: t("common.none") },
              { id: "true", label: t("bots.option.helpful") },
              { id: "false", label: t("bots.option.unhelpful") },
            ]}
            isDisabled={!form.canEdit}
            value={String(helpful ?? "none")}
            onChange={(id) => option.patch({ helpful: id === "none" ? undefined : id === "true" })}
          />
        )}
      </fieldset>
    );
  });
}
