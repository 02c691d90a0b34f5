import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useEffect, useRef, useState } from "react";
import { ApiError, errorMessage } from "@/data";
import { serverSentence, t } from "@/i18n";
import { Banner, Button, Form, TextField } from "@/ui";
import styles from "../email/Mailboxes.module.css";
import { fieldHint, fieldLabel } from "./labels";
import type { Account, Service } from "./queries";

interface CredentialsFormProps {
  service: Service;
  /** The account, unless it is new. */
  saved?: Account;
  /** Checks and stores the values. A secret that is not among them is kept. */
  onSave: (values: Record<string, string>) => Promise<unknown>;
  /** More fields: below the service's, and among the advanced ones. */
  fields?: ReactNode;
  advancedFields?: ReactNode;
  /** The button that leaves the form. */
  children: ReactNode;
}

/** The fields that a service declares. The service's refusal is shown at the field that caused it, if that is known. */
export function CredentialsForm({ service, saved, onSave, fields, advancedFields, children }: CredentialsFormProps) {
  const [values, setValues] = useState(saved?.values ?? {});
  const root = useRef<HTMLDivElement>(null);
  const submit = useMutation({
    mutationFn: () => onSave(Object.fromEntries(Object.entries(values).filter(([, value]) => value.trim()))),
  });
  const failure = submit.error instanceof ApiError ? submit.error : undefined;
  const asked = service.fields.filter(({ kind }) => kind !== "generated");
  function errorOf(key: string): string | undefined {
    const problem = failure?.errors.find(({ pointer }) => pointer === `/values/${key}`);
    if (!problem) return undefined;
    if (failure?.code === "secret_required") return t("messaging.secretRequired");
    return failure?.code === "missing_field"
      ? t("settings.required")
      : serverSentence(problem.detail.replace(`\`${key}\` is invalid: `, ""), problem.code);
  }
  useEffect(() => {
    const input = failure && root.current?.querySelector<HTMLElement>("[aria-invalid=true]");
    input?.closest("details")?.setAttribute("open", "");
    input?.focus();
  }, [failure]);

  function renderField({ key, kind, required, advanced, default: fallback }: Service["fields"][number]) {
    const isStored = saved?.secrets.includes(key);
    const label = fieldLabel(service, key);
    return (
      <TextField
        key={key}
        type={kind === "secret" ? "password" : "text"}
        autoComplete={kind === "secret" ? "new-password" : "off"}
        spellCheck="false"
        multiline={key === "ca_certificate"}
        isRequired={required && !isStored}
        label={required || advanced ? label : t("messaging.optional", { label })}
        description={fieldHint(service, key)}
        placeholder={isStored ? t("mailboxes.secret.keep") : (fallback ?? undefined)}
        errorMessage={errorOf(key)}
        value={values[key] ?? ""}
        onChange={(text) => {
          if (errorOf(key)) submit.reset();
          setValues({ ...values, [key]: text });
        }}
      />
    );
  }
  return (
    <div ref={root} onInvalidCapture={({ target }) => (target as Element).closest("details")?.setAttribute("open", "")}>
      <Form onSubmit={() => submit.isPending || submit.mutate()}>
        {asked.filter(({ advanced }) => !advanced).map(renderField)}
        {fields}
        {(advancedFields || asked.some(({ advanced }) => advanced)) && (
          <details className={styles.advanced}>
            <summary>{t("mailboxes.advanced")}</summary>
            <div>
              {advancedFields}
              {asked.filter(({ advanced }) => advanced).map(renderField)}
            </div>
          </details>
        )}
        {submit.error && !asked.some(({ key }) => errorOf(key)) && (
          <Banner tone="danger" title={t("messaging.checkFailed", { service: service.title })}>
            {failure && ["check_failed", "already_exists"].includes(failure.code)
              ? serverSentence(failure.errors[0]?.detail ?? failure.message, failure.code)
              : errorMessage(submit.error)}
          </Banner>
        )}
        <div className={styles.buttons}>
          {children}
          <Button type="submit" variant="primary" isPending={submit.isPending}>
            {t("mailboxes.checkAndSave")}
          </Button>
        </div>
      </Form>
    </div>
  );
}
