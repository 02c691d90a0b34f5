import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { ApiError, errorMessage } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Checkbox, ErrorState, Form, Radio, RadioGroup, SkeletonRows, TextField } from "@/ui";
import { Failures } from "./Health";
import styles from "./Mailboxes.module.css";
import { OAuthFields } from "./OAuthFields";
import { checkMailbox, type Mailbox, type Settings, saveMailbox, usePresets } from "./queries";
import { ServerFields } from "./ServerFields";

type Method = "oauth" | "password" | "none";

interface ConnectionFormProps {
  /** The name of the channel account. */
  name: string;
  initial: Settings;
  /** The mailbox, unless it is new. */
  saved?: Mailbox;
  /** With OAuth, the caller starts the sign-in. */
  onSaved: (settings: Settings) => unknown;
  /** The button that leaves the form. */
  children: ReactNode;
}

const describe = (error: unknown) =>
  error instanceof ApiError && error.code === "secret_required" ? t("mailboxes.secret.required") : errorMessage(error);

/** The servers and credentials of a mailbox. A password is saved only after both servers have accepted it. */
export function ConnectionForm({ name, initial, saved, onSaved, children }: ConnectionFormProps) {
  const { data: presets, error, refetch } = usePresets(initial.address);
  const [changes, setChanges] = useState<Partial<Settings>>({});
  const [method, setMethod] = useState<Method>(
    initial.oauth ? "oauth" : saved && !saved.has_password ? "none" : "password",
  );
  const settings = { ...initial, ...changes };
  const change = (changed: Partial<Settings>) => setChanges({ ...changes, ...changed });
  const preset = presets?.presets.find(({ id, imap }) => id !== "other" && imap === initial.imap);
  const oauth = settings.oauth ?? { provider: preset?.oauth ?? "custom", client_id: "" };

  const submit = useMutation({
    mutationFn: async () => {
      const next: Settings = {
        ...settings,
        user: method === "none" ? undefined : settings.user,
        password: method === "password" ? settings.password : "",
        oauth: method === "oauth" ? oauth : undefined,
      };
      // OAuth can be checked only after the sign-in, which needs a saved mailbox.
      const check = next.oauth ? undefined : await checkMailbox(name, next);
      if (check?.receiving || check?.sending) return check;
      await saveMailbox(name, next, { isNew: !saved });
      await onSaved(next);
      return null;
    },
  });
  if (!presets) return error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={3} />;

  // Google and Microsoft do not let a plus address be the envelope sender.
  const plusAddressing = preset?.oauth ? "reply_to" : "all";
  const needsAppPassword = preset?.password === "app_password";
  const isOffered = {
    password: preset?.password !== "unsupported",
    oauth: !preset || preset.oauth,
    none: !initial.imap,
  };
  const methods = (["password", "oauth", "none"] as const).filter((one) => isOffered[one] || one === method);
  const labels = {
    password: t(needsAppPassword ? "mailboxes.appPassword" : "mailboxes.password"),
    oauth: t(`mailboxes.signIn.${oauth.provider}`),
    none: t("common.none"),
  };
  const servers = (
    <>
      {settings.imap && (
        <ServerFields protocol="imap" defaultUrl={settings.imap} onChange={(imap) => change({ imap })} />
      )}
      <ServerFields protocol="smtp" defaultUrl={settings.smtp} onChange={(smtp) => change({ smtp })} />
    </>
  );
  const user = method !== "none" && (
    <TextField
      autoComplete="off"
      label={t("mailboxes.user")}
      description={t("mailboxes.user.hint")}
      value={settings.user ?? ""}
      onChange={(text) => change({ user: text.trim() || undefined })}
    />
  );
  return (
    <Form onSubmit={() => submit.isPending || submit.mutate()}>
      {!initial.imap && (
        <Banner tone={presets.lmtp_available ? "info" : "warning"}>
          {presets.lmtp_available
            ? t("mailboxes.lmtp", { address: initial.address })
            : t("mailboxes.error.lmtp_disabled")}
        </Banner>
      )}
      {initial.imap && !saved && <Banner>{t("mailboxes.imap")}</Banner>}
      {!preset && servers}
      {methods.length > 1 && (
        <RadioGroup
          orientation="horizontal"
          label={t("mailboxes.method")}
          value={method}
          onChange={(value) => setMethod(methods.find((one) => one === value) ?? method)}
        >
          {methods.map((one) => (
            <Radio key={one} value={one}>
              {labels[one]}
            </Radio>
          ))}
        </RadioGroup>
      )}
      {!preset && user}
      {method === "password" && (
        <TextField
          type="password"
          autoComplete="new-password"
          isRequired={!saved?.has_password}
          label={labels.password}
          description={t(
            saved?.has_password
              ? "mailboxes.secret.keep"
              : needsAppPassword
                ? "mailboxes.appPassword.hint"
                : "mailboxes.password.hint",
          )}
          value={settings.password ?? ""}
          onChange={(text) => change({ password: text || undefined })}
        />
      )}
      {method === "oauth" && (
        <OAuthFields
          value={oauth}
          redirectUri={presets.redirect_uri}
          isSaved={Boolean(saved?.settings.oauth)}
          onChange={(next) => change({ oauth: next })}
        />
      )}
      {/* A browser cannot point out an invalid field that is folded away. */}
      <details
        className={styles.advanced}
        onInvalidCapture={({ currentTarget }) => currentTarget.setAttribute("open", "")}
      >
        <summary>{t("mailboxes.advanced")}</summary>
        <div>
          {preset && servers}
          {preset && user}
          {initial.imap && (
            <TextField
              label={t("mailboxes.folder")}
              placeholder="INBOX"
              value={settings.folder ?? ""}
              onChange={(text) => change({ folder: text || undefined })}
            />
          )}
          <TextField
            label={t("mailboxes.authserv")}
            description={t("mailboxes.authserv.hint")}
            value={settings.authserv_id ?? ""}
            onChange={(text) => change({ authserv_id: text.trim() })}
          />
          <Checkbox
            description={t("mailboxes.plus.hint")}
            isSelected={settings.plus_addressing !== "off"}
            onChange={(isOn) => change({ plus_addressing: isOn ? plusAddressing : "off" })}
          >
            {t("mailboxes.plus")}
          </Checkbox>
        </div>
      </details>
      {submit.data && <Failures of={submit.data} />}
      {submit.error && <Banner tone="danger">{describe(submit.error)}</Banner>}
      <div className={styles.buttons}>
        {children}
        <Button type="submit" variant="primary" isPending={submit.isPending}>
          {method === "oauth" ? labels.oauth : t("mailboxes.checkAndSave")}
        </Button>
      </div>
    </Form>
  );
}
