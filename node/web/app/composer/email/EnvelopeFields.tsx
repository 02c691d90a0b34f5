import { Plus } from "lucide-react";
import { type ReactNode, useId, useState } from "react";
import type { EmailFields } from "@/conversation/drafts/drafts";
import { t } from "@/i18n";
import { Button, IconButton, Menu, MenuItem, MenuTrigger, Skeleton, useIsPhone } from "@/ui";
import styles from "./Email.module.css";
import type { EmailDefaults, Envelope } from "./message";
import { RecipientField } from "./RecipientField";
import { formatRecipient } from "./recipients";

const OPTIONAL = ["cc", "bcc", "subject"] as const;
type Optional = (typeof OPTIONAL)[number];

interface EnvelopeFieldsProps {
  email: Envelope;
  defaults?: EmailDefaults;
  /** A reply hides its subject until the user asks for it. */
  isReply: boolean;
  autoFocus?: boolean;
  onChange: (fields: EmailFields) => void;
  /** The control at the end of the From row. */
  children?: ReactNode;
}

/** The From, To, Cc, Bcc and Subject rows. A row with recipients is never hidden. */
export function EnvelopeFields({ email, defaults, isReply, autoFocus, onChange, children }: EnvelopeFieldsProps) {
  const subjectId = useId();
  const [opened, setOpened] = useState<Optional[]>([]);
  const open = (name: Optional) => opened.includes(name) || setOpened([...opened, name]);
  const isShown = (name: Optional) =>
    opened.includes(name) ||
    (name === "subject" ? !isReply || email.subject !== (defaults?.subject ?? "") : email[name].length > 0);
  const hidden = OPTIONAL.filter((name) => !isShown(name));
  const isPhone = useIsPhone();
  const known = [defaults?.to, defaults?.cc, defaults?.suggested].flatMap((list) => list ?? []);
  return (
    <div className={styles.envelope}>
      <div className={styles.row}>
        <span>{t("composer.email.from")}</span>
        <span className={`truncate ${styles.from}`}>
          {defaults ? (
            formatRecipient(isPhone ? { address: defaults.from.address } : defaults.from)
          ) : (
            <Skeleton width={160} />
          )}
        </span>
        {children}
      </div>
      <RecipientField
        label={t("composer.email.to")}
        value={email.to}
        known={known}
        autoFocus={autoFocus}
        onChange={(to) => onChange({ to })}
      >
        <div className={styles.more}>
          {isPhone && hidden.length > 0 && (
            <MenuTrigger>
              <IconButton icon={Plus} size="sm" label={t("composer.email.moreFields")} isDisabled={!defaults} />
              <Menu placement="top end">
                {hidden.map((name) => (
                  <MenuItem key={name} onAction={() => open(name)}>
                    {t(`composer.email.${name}`)}
                  </MenuItem>
                ))}
              </Menu>
            </MenuTrigger>
          )}
          {!isPhone &&
            hidden.map((name) => (
              <Button key={name} variant="ghost" size="sm" isDisabled={!defaults} onPress={() => open(name)}>
                {t(`composer.email.${name}`)}
              </Button>
            ))}
        </div>
      </RecipientField>
      {(["cc", "bcc"] as const).filter(isShown).map((name) => (
        <RecipientField
          key={name}
          label={t(`composer.email.${name}`)}
          value={email[name]}
          known={known}
          autoFocus={opened.includes(name)}
          onChange={(recipients) => {
            open(name);
            onChange({ [name]: recipients });
          }}
        />
      ))}
      {isShown("subject") && (
        <div className={styles.row}>
          <label htmlFor={subjectId}>{t("composer.email.subject")}</label>
          <input
            id={subjectId}
            dir="auto"
            autoComplete="off"
            maxLength={250}
            // biome-ignore lint/a11y/noAutofocus: the user has just asked for this field.
            autoFocus={opened.includes("subject")}
            value={email.subject}
            onFocus={() => open("subject")}
            onChange={({ target }) => onChange({ subject: target.value })}
          />
        </div>
      )}
    </div>
  );
}
