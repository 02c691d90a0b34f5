import { ChevronDown } from "lucide-react";
import { useId } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Button, Picker, type PickerProps } from "@/ui";
import styles from "./Forms.module.css";

interface PickerFieldProps extends Omit<PickerProps, "children" | "onSearch"> {
  /** The text of the button. */
  text: string;
  autoFocus?: boolean;
  query: { isFetching: boolean; error: unknown };
  /** Called with the search text, or with `undefined` when the list closes. */
  onSearch: (text: string | undefined) => void;
}

/** A labeled form field whose choices are searched on the server. */
export function PickerField({ text, autoFocus, query, onSearch, ...picker }: PickerFieldProps) {
  const id = useId();
  const emptyText = query.error
    ? errorMessage(query.error)
    : t(query.isFetching ? "common.loading" : "common.noResults");
  return (
    <div className={styles.field}>
      <span id={id} className={styles.label}>
        {picker.label}
      </span>
      <Picker
        {...picker}
        emptyText={emptyText}
        onSearch={onSearch}
        onOpenChange={(isOpen) => onSearch(isOpen ? "" : undefined)}
      >
        <Button
          aria-labelledby={`${id} ${id}-value`}
          autoFocus={autoFocus}
          iconEnd={ChevronDown}
          className={styles.trigger}
        >
          <span id={`${id}-value`} className="truncate">
            {text}
          </span>
        </Button>
      </Picker>
    </div>
  );
}
