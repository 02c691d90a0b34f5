import { type ReactNode, useState } from "react";
import { authErrorMessage, type ErrorMessages, errorCode } from "@/auth/errors";
import { PasswordField } from "@/auth/fields";
import { type SubmitHandler, useSubmit } from "@/auth/useSubmit";
import { queryClient, useSession } from "@/data";
import { t } from "@/i18n";
import { Button, Dialog, toast } from "@/ui";

/** The prefix of the account page's query keys. */
export const ACCOUNT_KEY = "account";

interface Step {
  title: string;
  description?: string;
  content?: ReactNode;
  submitLabel: string;
  isDanger?: boolean;
  /** Removes Cancel and Escape, for content that cannot be shown again. */
  isFinal?: boolean;
  messages?: ErrorMessages;
  onSubmit: SubmitHandler;
}

export function CurrentPasswordField() {
  const { email } = useSession();
  return (
    <>
      {/* Tells a password manager whose password this is. */}
      <input hidden readOnly autoComplete="username" value={email ?? ""} />
      <PasswordField label={t("account.currentPassword")} name="current_password" autoFocus />
    </>
  );
}

function StepDialog({ step, onClose }: { step: Step; onClose: () => void }) {
  const form = useSubmit(step.onSubmit, step.messages);
  return (
    <Dialog
      isOpen
      size="sm"
      onOpenChange={onClose}
      isKeyboardDismissDisabled={step.isFinal}
      title={step.title}
      description={step.description}
      onSubmit={form.onSubmit}
      footer={
        <>
          {!step.isFinal && <Button slot="close">{t("common.cancel")}</Button>}
          <Button type="submit" variant={step.isDanger ? "danger" : "primary"} isPending={form.isPending}>
            {step.submitLabel}
          </Button>
        </>
      }
    >
      {step.content}
      {form.banner}
    </Dialog>
  );
}

/** Runs a change to the account as a series of dialogs. The caller renders `dialog`. */
export function useSteps() {
  const [step, show] = useState<Step>();
  const [isPending, setPending] = useState(false);

  /** Closes the dialog, reports the result and reloads the account. */
  function finish(message?: string) {
    show(undefined);
    if (message) toast.success(message);
    void queryClient.invalidateQueries({ queryKey: [ACCOUNT_KEY] });
  }

  /** Makes a sensitive request. If the sign-in is not recent, asks for the password and repeats it. */
  async function withPassword(request: (body: { password?: string }) => Promise<void>) {
    try {
      await request({});
    } catch (error) {
      if (errorCode(error) !== "password_required") throw error;
      show({
        title: t("account.confirmIdentity"),
        description: t("account.enterPassword"),
        content: <CurrentPasswordField />,
        submitLabel: t("account.continue"),
        onSubmit: (field) => request({ password: field("current_password") }),
      });
    }
  }

  /** Runs work that starts outside a dialog, and reports its failure in a toast. */
  function run(work: () => Promise<void>, messages?: ErrorMessages) {
    setPending(true);
    work()
      .catch((error) => toast.error(authErrorMessage(error, messages)))
      .finally(() => setPending(false));
  }

  const dialog = step && <StepDialog key={step.title} step={step} onClose={() => finish()} />;
  return { dialog, isPending, show, finish, withPassword, run };
}
