import type { Schemas } from "@kaiwa/sdk";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { AuthCard, AuthForm } from "./AuthCard";
import { EmailField, NewPasswordField, RequiredField } from "./fields";
import { onExpired, proceed, useFlow } from "./flow";
import type { SubmitHandler } from "./useSubmit";

function accept(body: Schemas["InvitationAcceptance"]) {
  return unwrap(api.POST("/v1/invitations/accept", { body })).then(proceed, onExpired({ name: "invitationExpired" }));
}

export function Invitation({
  token,
  details: { workspace, workspace_display_name, email, name },
}: {
  token: string;
  details: Schemas["InvitationDetails"];
}) {
  const join: SubmitHandler = (field) => {
    useFlow.setState({ workspace });
    return accept({ token, password: field("password") });
  };
  return (
    <AuthCard
      title={t("auth.join", { workspace: workspace_display_name ?? workspace })}
      description={t("auth.joinHint", { name })}
    >
      <AuthForm submitLabel={t("auth.createAccount")} onSubmit={join}>
        <EmailField value={email ?? ""} isReadOnly />
        <NewPasswordField />
      </AuthForm>
    </AuthCard>
  );
}

/** Creates the owner of a new installation, from the link that `kaiwa start` prints. */
export function FirstRun({ token }: { token: string }) {
  const setUp: SubmitHandler = (field) => {
    const workspace = field("workspace").trim();
    // A new workspace needs channels and people before its inbox is of use.
    useFlow.setState({ workspace, returnTo: "/settings/get-started" });
    return accept({
      token,
      workspace,
      name: field("name").trim(),
      email: field("email").trim(),
      time_zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
      password: field("password"),
    });
  };
  return (
    <AuthCard title={t("auth.setUp")} description={t("auth.setUpHint")}>
      <AuthForm submitLabel={t("auth.createAccount")} onSubmit={setUp}>
        <RequiredField
          label={t("auth.workspaceName")}
          description={t("auth.workspaceHint")}
          name="workspace"
          autoComplete="organization"
          maxLength={64}
        />
        <RequiredField label={t("auth.yourName")} name="name" autoComplete="name" maxLength={64} />
        <EmailField />
        <NewPasswordField />
      </AuthForm>
    </AuthCard>
  );
}
