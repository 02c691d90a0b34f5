import { ChevronDown, X } from "lucide-react";
import { type ReactNode, useState } from "react";
import { Button } from "react-aria-components";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { DialogTrigger, Picker, Popover } from "@/ui";
import { ConditionsDialog, ConditionsLabel } from "./conditions";
import { DateRangeForm, describeRange } from "./DateRangeForm";
import { DATE_FIELDS, type DateField, readRange, writeRange } from "./dates";
import styles from "./Filters.module.css";
import { type Facet, FLAGS, selectedValues, useFacets, valueLabel } from "./facets";
import { facetChange, facetValue, type Overrides, toggleInList } from "./filter";
import { RECORDS, type RecordKey, RecordList, useRecordName } from "./records";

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

function DateChip({ field, filter, onChange, isForView }: { field: DateField } & FilterChipsProps) {
  const [isOpen, setOpen] = useState(false);
  const label = t(`inbox.filter.date.${field}`);
  const range = readRange(filter, field);
  const value = describeRange(range);
  // Only resolved conversations have that date.
  const status = field === "closed" && filter.status?.includes("resolved") === false ? { status: "resolved" } : {};
  return (
    <Chip label={label} isSet={Boolean(value)} onRemove={() => onChange(writeRange(field, { from: "", to: "" }))}>
      <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
        <ChipButton label={label} value={value} />
        <Popover label={label} className={styles.menu}>
          <DateRangeForm
            range={range}
            isForView={isForView}
            onChange={(next) => {
              setOpen(false);
              onChange({ ...status, ...writeRange(field, next) });
            }}
          />
        </Popover>
      </DialogTrigger>
    </Chip>
  );
}

function RecordChip({ kind, value, onChange }: { kind: RecordKey; value?: string; onChange: (id: string) => void }) {
  const [isOpen, setOpen] = useState(false);
  const label = t(`inbox.filter.${kind}`);
  const name = useRecordName(kind, value);
  return (
    <Chip label={label} isSet={Boolean(value)} onRemove={() => onChange("")}>
      <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
        <ChipButton label={label} value={name} />
        <Popover label={label} className={styles.menu}>
          <RecordList
            kind={kind}
            value={value}
            onSelect={(id) => {
              setOpen(false);
              onChange(id);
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
  ...FLAGS.map(({ key }) => key),
  "mentioned",
  "following",
  "starred",
  "spam",
  "deleted",
  "quarantine",
  "sla_at_risk",
] as const;

interface FilterChipsProps {
  filter: Overrides;
  /** Receives only the changed condition. An empty string removes it. */
  onChange: (change: Overrides) => void;
  /** Also offers the conditions that have no value. */
  showUnset?: boolean;
  /** Offers only the dates that a view can keep. */
  isForView?: boolean;
}

/** The conditions of a filter, each of which can be edited in place. */
export function FilterChips({ filter, onChange, showUnset, isForView }: FilterChipsProps) {
  const readsContacts = useCan("contacts:read");
  const facets = useFacets().filter((facet) => facetValue(facet, filter) || (showUnset && facet.items.length > 0));
  return (
    <div className={styles.chips}>
      {DATE_FIELDS.filter((field) => showUnset || describeRange(readRange(filter, field))).map((field) => (
        <DateChip key={field} field={field} filter={filter} onChange={onChange} isForView={isForView} />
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
      {FLAGS.filter(({ key }) => showUnset && !filter[key]).map(({ key, value }) => (
        <span key={key} className={styles.chip}>
          <Button className={styles.label} onPress={() => onChange({ [key]: value })}>
            {t(`inbox.filter.${key}`)}
          </Button>
        </span>
      ))}
      {facets.map((facet) => (
        <FacetChip
          key={facet.key}
          facet={facet}
          value={facetValue(facet, filter)}
          onChange={(value) => onChange(facetChange(facet, value))}
        />
      ))}
      {RECORDS.filter(({ key }) => filter[key] || (showUnset && readsContacts)).map(({ key }) => (
        <RecordChip key={key} kind={key} value={filter[key]} onChange={(id) => onChange({ [key]: id })} />
      ))}
      {(showUnset || filter.conditions) && (
        <ConditionsChip json={filter.conditions} onChange={(conditions) => onChange({ conditions })} />
      )}
    </div>
  );
}
