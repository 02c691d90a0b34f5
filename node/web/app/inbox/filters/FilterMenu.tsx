import { ListFilter } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Button, DialogTrigger, PickerList, Popover } from "@/ui";
import { ConditionsDialog } from "./conditions";
import styles from "./Filters.module.css";
import { selectedValues, useFacets } from "./facets";
import { type Overrides, toggleInList } from "./filter";

interface FilterMenuProps {
  filter: Overrides;
  /** The view's own advanced conditions, which the user's start from and replace. */
  viewConditions?: string;
  onChange: (change: Overrides) => void;
}

function Steps({ filter, onChange, onAdvanced }: FilterMenuProps & { onAdvanced: () => void }) {
  const facets = useFacets().filter(({ items }) => items.length > 0);
  const [chosen, setChosen] = useState<string>();
  const facet = facets.find(({ key }) => key === chosen);
  if (!facet) {
    const items = facets.map(({ key, label, icon: Icon }) => ({ id: key, label, leading: <Icon /> }));
    items.push({ id: "conditions", label: t("inbox.filter.conditions"), leading: <ListFilter /> });
    return (
      <PickerList
        label={t("inbox.filter.by")}
        placeholder={t("inbox.filter.by")}
        items={items}
        onSelect={(id) => (id === "conditions" ? onAdvanced() : setChosen(id))}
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

/** Adds a condition in two steps: the property, and then its value. */
export function FilterMenu({ filter, viewConditions, onChange }: FilterMenuProps) {
  const [isOpen, setOpen] = useState(false);
  const [isAdvanced, setAdvanced] = useState(false);
  useCommands([
    {
      id: "inbox.filter",
      label: t("inbox.command.filter"),
      group: t("inbox.title"),
      icon: ListFilter,
      shortcut: "f",
      run: () => setOpen(true),
    },
  ]);
  return (
    <>
      <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
        <Button variant="ghost" size="sm" icon={ListFilter}>
          {t("inbox.filter.title")}
        </Button>
        <Popover label={t("inbox.filter.title")} className={styles.menu}>
          <Steps
            filter={filter}
            onAdvanced={() => {
              setOpen(false);
              setAdvanced(true);
            }}
            onChange={(change) => {
              setOpen(false);
              onChange(change);
            }}
          />
        </Popover>
      </DialogTrigger>
      {isAdvanced && (
        <ConditionsDialog
          json={filter.conditions ?? viewConditions}
          onApply={(conditions) => onChange({ conditions })}
          onClose={() => setAdvanced(false)}
        />
      )}
    </>
  );
}
