import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { TextField } from "@/ui";
import { CopyField } from "./CopyField";
import styles from "./Mailboxes.module.css";

type Application = Schemas["MailboxOAuthSettings"];

const CONSOLES = {
  google: "https://console.cloud.google.com/apis/credentials",
  microsoft: "https://entra.microsoft.com/",
};

interface OAuthFieldsProps {
  value: Application;
  redirectUri: string;
  /** Whether the server already has a client secret. */
  isSaved: boolean;
  onChange: (value: Application) => void;
}

/** Explains how to register an OAuth application, and asks for its credentials. */
export function OAuthFields({ value, redirectUri, isSaved, onChange }: OAuthFieldsProps) {
  const { provider } = value;
  const bind = (name: "client_id" | "client_secret" | "directory" | "authorization_url" | "token_url") => ({
    label: t(`mailboxes.oauth.${name}`),
    autoComplete: "off",
    value: value[name] ?? "",
    onChange: (text: string) => onChange({ ...value, [name]: text.trim() || undefined }),
  });
  return (
    <>
      <ol className={styles.instructions}>
        <li>
          {t(`mailboxes.oauth.register.${provider}`)}{" "}
          {provider !== "custom" && (
            <a href={CONSOLES[provider]} target="_blank" rel="noreferrer">
              {t(`mailboxes.oauth.console.${provider}`)}
            </a>
          )}
        </li>
        <li>
          {t("mailboxes.oauth.redirect")}
          <CopyField name={t("mailboxes.oauth.redirectUri")} value={redirectUri} />
        </li>
        <li>{t(`mailboxes.oauth.finish.${provider}`)}</li>
      </ol>
      <TextField {...bind("client_id")} isRequired />
      <TextField
        {...bind("client_secret")}
        type="password"
        autoComplete="new-password"
        isRequired={!isSaved && provider !== "custom"}
        description={isSaved && t("mailboxes.secret.keep")}
      />
      {provider === "microsoft" && (
        <TextField {...bind("directory")} description={t("mailboxes.oauth.directoryHint")} />
      )}
      {provider === "custom" && (
        <>
          <TextField {...bind("authorization_url")} isRequired type="url" />
          <TextField {...bind("token_url")} isRequired type="url" />
          <TextField
            label={t("mailboxes.oauth.scopes")}
            defaultValue={value.scopes?.join(" ")}
            onChange={(text) => onChange({ ...value, scopes: text.match(/\S+/g) ?? [] })}
          />
        </>
      )}
    </>
  );
}
