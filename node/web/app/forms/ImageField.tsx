import { ImageIcon, Upload } from "lucide-react";
import { useRef, useState } from "react";
import { t } from "@/i18n";
import { Button } from "@/ui";
import { type ControlProps, FieldGroup } from "./fields";
import styles from "./ImageField.module.css";
import { shrinkImage } from "./shrinkImage";

/** Shows the image at the URL `value`, and replaces it with a small `data:` URL. A portrait is cropped to a square. */
export function ImageField({ isPortrait, ...props }: ControlProps<string> & { isPortrait?: boolean }) {
  const { label, value, onChange, isDisabled } = props;
  const input = useRef<HTMLInputElement>(null);
  const [error, setError] = useState<string>();
  function read(file: File | undefined) {
    setError(undefined);
    if (file) shrinkImage(file, isPortrait).then(onChange, () => setError(t("settings.image.invalid")));
  }
  return (
    <FieldGroup {...props} errorMessage={error ?? props.errorMessage}>
      <div className={styles.row}>
        <span className={styles.frame} data-portrait={isPortrait}>
          {value ? <img src={value} alt={label} /> : <ImageIcon size={20} />}
        </span>
        <input
          ref={input}
          hidden
          type="file"
          accept="image/*"
          onChange={({ target }) => {
            read(target.files?.[0]);
            // Otherwise, choosing the same file again would not be reported.
            target.value = "";
          }}
        />
        <Button icon={Upload} isDisabled={isDisabled} onPress={() => input.current?.click()}>
          {t(value ? "settings.image.replace" : "settings.image.upload")}
        </Button>
        {value && !isDisabled && (
          <Button variant="ghost" onPress={() => onChange(undefined)}>
            {t("settings.image.remove")}
          </Button>
        )}
      </div>
    </FieldGroup>
  );
}
