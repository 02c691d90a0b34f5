import { ChoiceField } from "@/forms/ChoiceField";
import { locale, t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { currencyExponent, formatMoney, summarizeCart } from "../../../sdk/rich-format";
import styles from "./Interactive.module.css";
import { cartOf, type Draft, NEW_FIELD, NEW_ITEM, NEW_OPTION, nextSlot, parsePrice, slotStart } from "./model";
import { Rows } from "./Rows";

interface EditorProps {
  draft: Draft;
  set: (changes: Partial<Draft>) => void;
}

const FIELD_TYPES = ["text", "textarea", "email", "tel", "number", "date", "time", "url", "checkbox"] as const;

export const required = (value: string) => (value.trim() ? undefined : t("interactive.error.required"));

function distinct(rows: { label: string }[]) {
  return (value: string) => {
    const isRepeated = rows.filter(({ label }) => label.trim() === value.trim()).length > 1;
    return required(value) ?? (isRepeated ? t("interactive.error.duplicate") : undefined);
  };
}

const named = (label: string) => ({ "aria-label": label, placeholder: label });

function ChoicesEditor({ draft, set }: EditorProps) {
  return (
    <Rows
      label={t("interactive.replies")}
      addLabel={t("interactive.addReply")}
      rows={draft.choices}
      next={{ label: "" }}
      onChange={(choices) => set({ choices })}
    >
      {(row, change, number) => (
        <TextField
          {...named(t("interactive.reply", { number }))}
          value={row.label}
          validate={distinct(draft.choices)}
          onChange={(label) => change({ label })}
        />
      )}
    </Rows>
  );
}

function OptionsEditor({ draft, set }: EditorProps) {
  return (
    <>
      <Rows
        label={t("interactive.kind.options")}
        addLabel={t("interactive.addOption")}
        rows={draft.options}
        next={NEW_OPTION}
        onChange={(options) => set({ options })}
      >
        {(row, change, number) => (
          <>
            <TextField
              {...named(t("interactive.option", { number }))}
              value={row.label}
              validate={distinct(draft.options)}
              onChange={(label) => change({ label })}
            />
            <TextField
              {...named(t("interactive.description"))}
              className={styles.wide}
              value={row.description}
              onChange={(description) => change({ description })}
            />
          </>
        )}
      </Rows>
      <Checkbox isSelected={draft.isMultiple} onChange={(isMultiple) => set({ isMultiple })}>
        {t("interactive.multiple")}
      </Checkbox>
    </>
  );
}

function SlotsEditor({ draft, set }: EditorProps) {
  const zones = [...new Set([draft.timeZone, "UTC", ...Intl.supportedValuesOf("timeZone")])];
  function validate(time: string) {
    const start = slotStart(time, draft.timeZone);
    if (!start) return required(time) ?? t("interactive.error.skipped");
    if (Date.parse(start) <= Date.now()) return t("interactive.error.past");
    return distinct(draft.slots.map((slot) => ({ label: slot.time })))(time);
  }
  return (
    <>
      <div className={styles.row}>
        <ChoiceField
          label={t("interactive.timeZone")}
          items={zones.map((id) => ({ id, label: id.replaceAll("_", " ") }))}
          value={draft.timeZone}
          onChange={(timeZone) => timeZone && set({ timeZone })}
        />
        <TextField
          label={t("interactive.minutes")}
          type="number"
          min={1}
          max={1440}
          className={styles.medium}
          value={draft.minutes}
          onChange={(minutes) => set({ minutes })}
        />
      </div>
      <Rows
        label={t("interactive.times")}
        addLabel={t("interactive.addTime")}
        rows={draft.slots}
        next={nextSlot(draft)}
        onChange={(slots) => set({ slots })}
      >
        {(row, change, number) => (
          <TextField
            aria-label={t("interactive.time", { number })}
            type="datetime-local"
            max="9999-12-31T00:00"
            value={row.time}
            validate={validate}
            onChange={(time) => change({ time })}
          />
        )}
      </Rows>
    </>
  );
}

function FormEditor({ draft, set }: EditorProps) {
  const types = FIELD_TYPES.map((id) => ({ id, label: t(`interactive.type.${id}`) }));
  return (
    <Rows
      label={t("interactive.fields")}
      addLabel={t("interactive.addField")}
      rows={draft.fields}
      next={NEW_FIELD}
      onChange={(fields) => set({ fields })}
    >
      {(row, change, number) => (
        <>
          <TextField
            {...named(t("interactive.field", { number }))}
            value={row.label}
            validate={distinct(draft.fields)}
            onChange={(label) => change({ label })}
          />
          <Select
            aria-label={t("interactive.type")}
            className={styles.medium}
            items={types}
            value={row.type}
            onChange={(type) => change({ type })}
          />
          <Checkbox className={styles.check} isSelected={row.required} onChange={(isOn) => change({ required: isOn })}>
            {t("interactive.required")}
          </Checkbox>
        </>
      )}
    </Rows>
  );
}

function CartEditor({ draft, set }: EditorProps) {
  const names = new Intl.DisplayNames(locale, { type: "currency" });
  const currencies = Intl.supportedValuesOf("currency").map((id) => ({ id, label: `${id} · ${names.of(id)}` }));
  const example = (1200).toFixed(currencyExponent(draft.currency));
  const validatePrice = (price: string) =>
    parsePrice(price, draft.currency) === undefined ? t("interactive.error.price", { example }) : undefined;
  return (
    <>
      <ChoiceField
        label={t("interactive.currency")}
        items={currencies}
        value={draft.currency}
        onChange={(currency) => currency && set({ currency })}
      />
      <Rows
        label={t("interactive.items")}
        addLabel={t("interactive.addItem")}
        rows={draft.items}
        next={NEW_ITEM}
        onChange={(items) => set({ items })}
      >
        {(row, change, number) => (
          <>
            <TextField
              {...named(t("interactive.item", { number }))}
              value={row.title}
              validate={required}
              onChange={(title) => change({ title })}
            />
            <TextField
              aria-label={t("interactive.quantity")}
              type="number"
              min={1}
              max={9999}
              isRequired
              className={styles.narrow}
              value={row.quantity}
              onChange={(quantity) => change({ quantity })}
            />
            <span className={styles.check} aria-hidden>
              ×
            </span>
            <TextField
              {...named(t("interactive.price"))}
              className={styles.medium}
              value={row.price}
              validate={validatePrice}
              onChange={(price) => change({ price })}
            />
          </>
        )}
      </Rows>
      <output className={styles.total}>
        {t("interactive.total")} {formatMoney(summarizeCart(cartOf(draft)).total, draft.currency, locale)}
      </output>
      <TextField
        label={t("interactive.link")}
        description={t("interactive.linkHint")}
        type="url"
        placeholder="https://"
        value={draft.link}
        validate={(link) =>
          /^https:\/\/[^\s/@]+([/?#]\S*)?$/.test(link.trim()) ? undefined : t("interactive.error.link")
        }
        onChange={(link) => set({ link })}
      />
    </>
  );
}

export const EDITORS = {
  choices: ChoicesEditor,
  options: OptionsEditor,
  slots: SlotsEditor,
  form: FormEditor,
  cart: CartEditor,
};
