import { ChevronDown, X } from "lucide-react";
import { type ReactNode, useState } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import { DialogTrigger, Picker, Popover } from "@/ui";
import { ConditionsDialog, ConditionsLabel } from "./conditions";
import { DateRangeForm, describeRange } from "./DateRangeForm";
import { DATE_FIELDS, type DateField, readRange, writeRange } from "./dates";
import styles from "./Filters.module.css";
import { type Facet, selectedValues, useFacets, valueLabel } from "./facets";
import { type Overrides, toggleInList } from "./filter";

/** The frame of one condition. It is highlighted and removable while `isSet`. */
function Chip({
  label,
  isSet,
  onRemove,
  children,
}: {
  label: string;
  isSet: boolean;
  onRemove: () => void;
  children: ReactNode;
}) {
  return (
    <span className={styles.chip} data-set={isSet || undefined}>
      {children}
      {isSet && (
        <Button className={styles.remove} aria-label={t("inbox.filter.remove", { label })} onPress={onRemove}>
          <X size={12} />
        </Button>
      )}
    </span>
  );
}

/** The button inside a `Chip` that opens its choices. */
function ChipButton({ label, value }: { label: string; value?: string }) {
  return (
    <Button className={styles.label}>
      <span className="truncate">{value ? t("inbox.filter.chip", { label, value }) : label}</span>
      {!value && <ChevronDown size={12} />}
    </Button>
  );
}

function FacetChip({ facet, value, onChange }: { facet: Facet; value?: string; onChange: (value: string) => void }) {
  return (
    <Chip label={facet.label} isSet={Boolean(value)} onRemove={() => onChange("")}>
      <Picker
        label={facet.label}
        items={facet.items}
        multiple={facet.multiple}
        selected={selectedValues(facet, value)}
        onSelect={(id) => onChange(facet.multiple ? toggleInList(value, id) : id)}
      >
        <ChipButton label={facet.label} value={value && valueLabel(facet, value)} />
      </Picker>
    </Chip>
  );
}

function DateChip({ field, filter, onChange }: { field: DateField } & Pick<FilterChipsProps, "filter" | "onChange">) {
  const [isOpen, setOpen] = useState(false);
  const label = t(`inbox.filter.date.${field}`);
  const range = readRange(filter, field);
  const value = describeRange(range);
  return (
    <Chip label={label} isSet={Boolean(value)} onRemove={() => onChange(writeRange(field, { from: "", to: "" }))}>
      <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
        <ChipButton label={label} value={value} />
        <Popover label={label} className={styles.menu}>
          <DateRangeForm
            range={range}
            onChange={(next) => {
              setOpen(false);
              onChange(writeRange(field, next));
            }}
          />
        </Popover>
      </DialogTrigger>
    </Chip>
  );
}

function ConditionsChip({ json, onChange }: { json?: string; onChange: (json: string) => void }) {
  const [isEditing, setEditing] = useState(false);
  const label = t("inbox.filter.conditions");
  return (
    <Chip label={label} isSet={Boolean(json)} onRemove={() => onChange("")}>
      <Button className={styles.label} onPress={() => setEditing(true)}>
        <span className="truncate">{json ? <ConditionsLabel json={json} /> : label}</span>
      </Button>
      {isEditing && <ConditionsDialog json={json} onApply={onChange} onClose={() => setEditing(false)} />}
    </Chip>
  );
}

/** Conditions without a choice of values, which can only be removed. */
const FIXED_KEYS = [
  "text",
  "unread",
  "mentioned",
  "following",
  "starred",
  "spam",
  "quarantine",
  "sla_at_risk",
  "customer",
  "company",
] as const;

interface FilterChipsProps {
  filter: Overrides;
  /** Receives only the changed condition. An empty string removes it. */
  onChange: (change: Overrides) => void;
  /** Also offers the facets that have no value. */
  showUnset?: boolean;
  /** Also offers the dates that have no value. */
  showDates?: boolean;
}

/** The conditions of a filter, each of which can be edited in place. */
export function FilterChips({ filter, onChange, showUnset, showDates }: FilterChipsProps) {
  const facets = useFacets().filter(({ key, items }) => filter[key] || (showUnset && items.length > 0));
  return (
    <div className={styles.chips}>
      {DATE_FIELDS.filter((field) => showDates || describeRange(readRange(filter, field))).map((field) => (
        <DateChip key={field} field={field} filter={filter} onChange={onChange} />
      ))}
      {FIXED_KEYS.filter((key) => filter[key]).map((key) => {
        const label = t(`inbox.filter.${key}`, { value: filter[key] });
        return (
          <Chip key={key} label={label} isSet onRemove={() => onChange({ [key]: "" })}>
            <span className={styles.label}>
              <span className="truncate">{label}</span>
            </span>
          </Chip>
        );
      })}
      {showUnset && !filter.unread && (
        <span className={styles.chip}>
          <Button className={styles.label} onPress={() => onChange({ unread: "true" })}>
            {t("inbox.filter.unread")}
          </Button>
        </span>
      )}
      {facets.map((facet) => (
        <FacetChip
          key={facet.key}
          facet={facet}
          value={filter[facet.key]}
          onChange={(value) => onChange({ [facet.key]: value })}
        />
      ))}
      {(showUnset || filter.conditions) && (
        <ConditionsChip json={filter.conditions} onChange={(conditions) => onChange({ conditions })} />
      )}
    </div>
  );
}
