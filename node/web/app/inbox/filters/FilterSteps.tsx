import { ListFilter, MessageSquareDot } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { PickerList } from "@/ui";
import { selectedValues, useFacets } from "./facets";
import { type Overrides, toggleInList } from "./filter";

interface FilterStepsProps {
  filter: Overrides;
  onChange: (change: Overrides) => void;
  onAdvanced: () => void;
}

/** The content of `FilterMenu`. */
export function FilterSteps({ filter, onChange, onAdvanced }: FilterStepsProps) {
  const facets = useFacets().filter(({ items }) => items.length > 0);
  const [chosen, setChosen] = useState<string>();
  const facet = facets.find(({ key }) => key === chosen);
  if (!facet) {
    const items = facets.map(({ key, label, icon: Icon }) => ({ id: key, label, leading: <Icon /> }));
    items.unshift({ id: "unread", label: t("inbox.filter.unread"), leading: <MessageSquareDot /> });
    items.push({ id: "conditions", label: t("inbox.filter.conditions"), leading: <ListFilter /> });
    return (
      <PickerList
        label={t("inbox.filter.by")}
        placeholder={t("inbox.filter.by")}
        items={items}
        onSelect={(id) =>
          id === "conditions" ? onAdvanced() : id === "unread" ? onChange({ unread: "true" }) : setChosen(id)
        }
      />
    );
  }
  const value = filter[facet.key];
  return (
    <PickerList
      key={facet.key}
      label={facet.label}
      placeholder={facet.label}
      items={facet.items}
      multiple={facet.multiple}
      selected={selectedValues(facet, value)}
      onSelect={(id) => onChange({ [facet.key]: facet.multiple ? toggleInList(value, id) : id })}
    />
  );
}
