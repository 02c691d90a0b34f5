import { KeyRound } from "lucide-react";
import { createContext, use, useState } from "react";
import { labelOf, namedChoices } from "@/data";
import { t } from "@/i18n";
import { Button, CopyButton, IconButton, Picker, TextField } from "@/ui";
import styles from "./Fields.module.css";
import { type ControlProps, FieldGroup } from "./fields";
import { useResourceList } from "./resources";

/** The values that were typed into an editor, by the placeholder that stands for each one in the form's value. */
export type StagedSecrets = Map<string, { value: string; label: string; replaces?: string }>;

export const SecretsContext = createContext<StagedSecrets>(new Map());

/** Returns 256 random bits in the format of Standard Webhooks. */
export const generateSecret = () => `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))))}`;

type SecretFieldProps = ControlProps<string> & { generate?: boolean | (() => string); isRequired?: boolean };

/**
 * Edits a reference to a secret, inside a `ResourceEditor`. The user picks a stored secret, or types a value that is
 * stored as a new one along with the resource. Stored secrets are never overwritten, because others may share them.
 */
export function SecretField({ generate, isRequired, ...props }: SecretFieldProps) {
  const { label, value, onChange, isDisabled } = props;
  const staged = use(SecretsContext);
  const stored = useResourceList("secret").data ?? [];
  const [generated, setGenerated] = useState<string>();
  const typed = staged.get(value ?? "");
  const storedName = typed ? typed.replaces : (value ?? undefined);
  const isRevealed = typed !== undefined && typed.value === generated;

  function type(text: string) {
    const placeholder = `staged:${staged.size}`;
    staged.set(placeholder, { value: text, label, replaces: storedName });
    onChange(text ? placeholder : storedName);
  }

  return (
    <FieldGroup {...props} description={isRevealed ? t("settings.secret.copyNow") : props.description}>
      <div className={styles.inline}>
        <TextField
          aria-label={label}
          type={isRevealed ? "text" : "password"}
          autoComplete="new-password"
          placeholder={
            storedName
              ? t("settings.secret.stored", {
                  name: labelOf("secret", stored.find(({ name }) => name === storedName) ?? { name: storedName }),
                })
              : props.placeholder
          }
          isDisabled={isDisabled}
          isRequired={isRequired && !storedName}
          className={styles.grow}
          action={isRevealed && <CopyButton text={typed.value} />}
          value={typed?.value ?? ""}
          onChange={type}
          onPaste={(event) => {
            // A single-line input would drop the line breaks of a PEM key.
            const text = event.clipboardData.getData("text");
            if (!text.trim().includes("\n")) return;
            event.preventDefault();
            type(text);
          }}
        />
        {generate && !isDisabled && (
          <Button
            onPress={() => {
              const secret = generate === true ? generateSecret() : generate();
              // Only a shared secret has to be copied to another system.
              if (generate === true) setGenerated(secret);
              type(secret);
            }}
          >
            {t("settings.secret.generate")}
          </Button>
        )}
        {stored.length > 0 && !isDisabled && (
          <Picker
            label={t("settings.secret.choose")}
            items={[{ id: "secret:none", label: t("common.none") }, ...namedChoices("secret", stored)]}
            selected={value && !typed ? [value] : []}
            onSelect={(id) => onChange(stored.find(({ name }) => name === id)?.name)}
          >
            <IconButton icon={KeyRound} variant="secondary" label={t("settings.secret.choose")} />
          </Picker>
        )}
      </div>
    </FieldGroup>
  );
}
