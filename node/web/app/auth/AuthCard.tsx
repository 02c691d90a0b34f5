import { type ReactNode, useEffect, useRef } from "react";
import { t } from "@/i18n";
import { Button, Form, type TextFieldProps, usePageTitle } from "@/ui";
import type { ErrorMessages } from "./errors";
import { EmailField, RequiredField } from "./fields";
import { show, useFlow } from "./flow";
import styles from "./SignInPage.module.css";
import { type SubmitHandler, useSubmit } from "./useSubmit";

/** One step of the sign-in page. It focuses its first empty field, or else its heading. */
export function AuthCard({
  title,
  description,
  children,
}: {
  title: string;
  description?: string;
  children: ReactNode;
}) {
  const card = useRef<HTMLDivElement>(null);
  usePageTitle(title);
  useEffect(() => {
    const empty = [...(card.current?.querySelectorAll("input") ?? [])].find((input) => !input.value);
    (empty ?? card.current?.querySelector("h1"))?.focus();
  }, []);
  return (
    <div ref={card} className={styles.card}>
      <div className={styles.heading}>
        <h1 tabIndex={-1}>{title}</h1>
        {description && <p>{description}</p>}
      </div>
      {children}
    </div>
  );
}

export function AuthForm({
  submitLabel,
  onSubmit,
  messages,
  children,
}: {
  submitLabel: string;
  onSubmit: SubmitHandler;
  messages?: ErrorMessages;
  children: ReactNode;
}) {
  const form = useSubmit(onSubmit, messages);
  return (
    <Form method="post" autoCapitalize="none" onSubmit={form.onSubmit}>
      {children}
      {form.banner}
      <Button type="submit" variant="primary" size="lg" isPending={form.isPending}>
        {submitLabel}
      </Button>
    </Form>
  );
}

/** The workspace and email fields, whose values carry over between steps. */
export function AccountFields({ workspaceRef }: { workspaceRef?: TextFieldProps["inputRef"] }) {
  const flow = useFlow();
  return (
    <>
      {flow.options?.workspace_required && (
        <RequiredField
          inputRef={workspaceRef}
          label={t("auth.workspace")}
          name="workspace"
          autoComplete="organization"
          value={flow.workspace}
          onChange={(workspace) => useFlow.setState({ workspace })}
        />
      )}
      <EmailField value={flow.email} onChange={(email) => useFlow.setState({ email })} />
    </>
  );
}

export function BackButton() {
  return (
    <Button variant="ghost" className={styles.link} onPress={() => show({ name: "signIn" })}>
      {t("auth.back")}
    </Button>
  );
}
