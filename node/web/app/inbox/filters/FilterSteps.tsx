import { CalendarDays, ListFilter, Search } from "lucide-react";
import { useState } from "react";
import { queryClient, useCan } from "@/data";
import { t } from "@/i18n";
import { type PickerItem, PickerList, SearchField } from "@/ui";
import { DateRangeForm } from "./DateRangeForm";
import { DATE_FIELDS, readRange, writeRange } from "./dates";
import styles from "./Filters.module.css";
import { FLAGS, selectedValues, useFacets } from "./facets";
import { facetChange, facetValue, type Overrides, toggleInList } from "./filter";
import { readOperators, senderIn } from "./operators";
import { RECORDS, RecordList } from "./records";
import { senderQuery } from "./sender";

interface FilterStepsProps {
  filter: Overrides;
  onChange: (change: Overrides) => void;
  onAdvanced: () => void;
}

/** The content of `FilterMenu`. */
export function FilterSteps({ filter, onChange, onAdvanced }: FilterStepsProps) {
  const facets = useFacets().filter(({ items }) => items.length > 0);
  const [chosen, setChosen] = useState<string>();
  const readsContacts = useCan("contacts:read");
  const records = RECORDS.filter(() => readsContacts);
  const record = records.find(({ key }) => key === chosen)?.key;
  const facet = facets.find(({ key }) => key === chosen);
  const date = DATE_FIELDS.find((field) => field === chosen);
  async function search(text: string) {
    const sender = senderIn(text);
    const customer = sender && readsContacts ? await queryClient.fetchQuery(senderQuery(sender)) : null;
    onChange(readOperators(text, filter, facets, customer));
  }
  function choose(id: string) {
    const flag = FLAGS.find(({ key }) => key === id);
    if (flag) onChange({ [flag.key]: flag.value });
    else if (id === "conditions") onAdvanced();
    else setChosen(id);
  }
  if (record) return <RecordList kind={record} value={filter[record]} onSelect={(id) => onChange({ [record]: id })} />;
  if (date) {
    // Most views leave out the resolved conversations, which alone have that date.
    const status = date === "closed" ? { status: "resolved" } : {};
    return (
      <DateRangeForm
        range={readRange(filter, date)}
        onChange={(range) => onChange({ ...status, ...writeRange(date, range) })}
      />
    );
  }
  if (chosen === "text") {
    return (
      <div className={styles.step}>
        <SearchField
          autoFocus
          aria-label={t("inbox.filter.search")}
          placeholder={t("inbox.filter.searchHint")}
          defaultValue={filter.text}
          onSubmit={(text) => search(text.trim())}
        />
      </div>
    );
  }
  if (!facet) {
    const labeled = [
      ...FLAGS.map(({ key, icon }) => ({ key, icon, label: t(`inbox.filter.${key}`) })),
      ...facets,
      ...records.map(({ key, icon }) => ({ key, icon, label: t(`inbox.filter.${key}`) })),
    ];
    const items: PickerItem[] = labeled.map(({ key, label, icon: Icon }) => ({ id: key, label, leading: <Icon /> }));
    for (const id of DATE_FIELDS) items.push({ id, label: t(`inbox.filter.date.${id}`), leading: <CalendarDays /> });
    items.push({ id: "text", label: t("inbox.filter.search"), leading: <Search /> });
    items.push({ id: "conditions", label: t("inbox.filter.conditions"), leading: <ListFilter /> });
    return (
      <PickerList label={t("inbox.filter.by")} placeholder={t("inbox.filter.by")} items={items} onSelect={choose} />
    );
  }
  const value = facetValue(facet, filter);
  return (
    <PickerList
      key={facet.key}
      label={facet.label}
      placeholder={facet.label}
      items={facet.items}
      multiple={facet.multiple}
      selected={selectedValues(facet, value)}
      onSelect={(id) => onChange(facetChange(facet, facet.multiple ? toggleInList(value, id) : id))}
    />
  );
}
