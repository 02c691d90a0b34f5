import { Plus } from "lucide-react";
import { useId, useState } from "react";
import { errorMessage } from "@/data";
import { locale, t } from "@/i18n";
import { Button, Picker, type PickerProps, Tag } from "@/ui";
import { contains } from "@/ui/match";
import styles from "./Forms.module.css";
import { tagsIn, tagsOf, withTag } from "./fields";
import { useContacts } from "./queries";

interface TagPickerProps extends Pick<PickerProps, "children" | "onSelect" | "isOpen" | "onOpenChange"> {
  /** Offers the typed text as a new tag. */
  canCreate?: boolean;
}

/** Suggests the tags of one page of contacts: the latest that have any, or those that match the typed text. */
export function ContactTagPicker({ canCreate, ...props }: TagPickerProps) {
  const [text, setText] = useState("");
  const [isOpen, setOpen] = useState(false);
  const query = useContacts({ text, tagged: true, enabled: props.isOpen ?? isOpen });
  const page = query.data?.pages[0];
  const items = tagsIn(page?.customers.flatMap(tagsOf).join() ?? "")
    .filter((tag) => contains(tag, text.trim()))
    .toSorted((a, b) => a.localeCompare(b, locale))
    .map((tag) => ({ id: tag, label: tag }));
  const whyEmpty = t(query.isFetching ? "common.loading" : canCreate ? "contacts.tags.type" : "common.noResults");
  return (
    <Picker
      {...props}
      label={t("contacts.field.tags")}
      items={items}
      emptyText={query.error ? errorMessage(query.error) : whyEmpty}
      footer={page?.next_cursor && !text ? t("contacts.tags.more") : undefined}
      onSearch={setText}
      onCreate={canCreate ? props.onSelect : undefined}
      onOpenChange={(open) => {
        setText("");
        setOpen(open);
        props.onOpenChange?.(open);
      }}
    />
  );
}

interface TagsFieldProps {
  label: string;
  /** The tags, separated by commas. */
  value: string;
  onChange: (value: string) => void;
  canCreate?: boolean;
}

export function TagsField({ label, value, onChange, canCreate }: TagsFieldProps) {
  const id = useId();
  return (
    <fieldset aria-labelledby={id} className={styles.field}>
      <span id={id} className={styles.label}>
        {label}
      </span>
      <div className={styles.tags}>
        {tagsIn(value).map((tag) => (
          <Tag key={tag} onRemove={() => onChange(withTag(value, tag, false))}>
            {tag}
          </Tag>
        ))}
        <ContactTagPicker canCreate={canCreate} onSelect={(tag) => onChange(withTag(value, tag, true))}>
          <Button size="sm" icon={Plus}>
            {t(canCreate ? "contacts.tags.add" : "contacts.tags.choose")}
          </Button>
        </ContactTagPicker>
      </div>
    </fieldset>
  );
}
