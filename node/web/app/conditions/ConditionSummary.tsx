import { locale, t } from "@/i18n";
import { humanize } from "@/ui";
import { useCompanyChoices } from "./companies";
import { definitionOf, type FieldDefinition, isPrefix, useFields, valueLabel } from "./fields";
import { type Condition, type Conditions, ORDERING, type Usage } from "./model";

const alternatives = new Intl.ListFormat(locale, { type: "disjunction" });

/** Names a field in a sentence. An attribute reads like any other field, as in "Topic is “Billing”". */
function nameOf(field: string, definition: FieldDefinition): string {
  if (!isPrefix(definition)) return definition.label;
  const key = field.slice(definition.id.length);
  if (definition.id === "attribute.") return humanize(key);
  if (definition.id === "trusted.") return t("conditions.verified", { name: humanize(key) });
  return `${definition.label} ${key}`;
}

/** Returns a function that describes conditions in one sentence. It can name only the companies in `expected`. */
export function useConditionDescriber(expected: (Conditions | null | undefined)[], usage?: Usage) {
  const conditions = expected.flatMap((value) => [...(value?.all ?? []), ...(value?.any ?? [])]);
  const fields = useFields(usage);
  const companies = useCompanyChoices(
    conditions.flatMap(({ field, values = [] }) => (field === "company" ? values : [])),
  );

  function describe({ field, operator, values = [] }: Condition): string {
    const definition = { ...definitionOf(fields, field), ...(field === "company" && { choices: companies }) };
    const isText = !definition.choices && !ORDERING.includes(operator);
    return t(`conditions.summary.${operator}`, {
      field: nameOf(field, definition),
      values: alternatives.format(
        values.map((text) => (isText ? t("conditions.quoted", { text }) : valueLabel(definition, text))),
      ),
    });
  }
  return (value?: Conditions | null): string => {
    const { all = [], any = [] } = value ?? {};
    const either = any.map(describe).join(` ${t("conditions.or")} `);
    const parts = [...all.map(describe), all.length > 0 && any.length > 1 ? `(${either})` : either];
    return parts.filter(Boolean).join(` ${t("conditions.and")} `);
  };
}

/** Describes conditions in one sentence. Returns an empty string if there are none. */
export const useConditionText = (value?: Conditions | null): string => useConditionDescriber([value])(value);

/** Conditions as a sentence. Without any, it shows `empty`, which defaults to "All conversations". */
export function ConditionSummary({
  value,
  empty,
  usage,
}: {
  value?: Conditions | null;
  empty?: string;
  usage?: Usage;
}) {
  return useConditionDescriber([value], usage)(value) || (empty ?? t("conditions.empty"));
}
