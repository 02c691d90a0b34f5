/** The state of the sign-in page, which is also the target of invitation, setup and password reset links. */

import type { Schemas } from "@kaiwa/sdk";
import { create } from "zustand";
import { api, unwrap } from "@/data";
import { credential } from "@/data/client";
import { forgetUser } from "@/data/lastUser";
import { isMessageKey, t } from "@/i18n";
import { homePath } from "@/navigation/destinations";
import { errorCode, messageForCode } from "./errors";
import { safeReturnTo } from "./returnTo";

export type Step =
  | { name: "loading" }
  | { name: "failed"; error: unknown; retry: () => void }
  | { name: "signIn"; notice?: string; failure?: string }
  | { name: "secondFactor" | "recoveryCode" | "reset"; token: string }
  | { name: "enroll"; csrfToken: string }
  | { name: "invitation"; token: string; details: Schemas["InvitationDetails"] }
  | { name: "forgot" | "checkEmail" | "resetExpired" | "invitationExpired" };

interface Flow {
  step: Step;
  options?: Schemas["SignInOptions"];
  workspace: string;
  email: string;
  returnTo?: string;
}

const WORKSPACE_KEY = "kaiwa:workspace";
const RETURN_KEY = "kaiwa:return-to";

export const useFlow = create<Flow>(() => ({ step: { name: "loading" }, workspace: "", email: "" }));

export function show(step: Step): void {
  useFlow.setState({ step });
}

/** Returns an error handler that shows `step` if a token has expired or was used, and rethrows other errors. */
export function onExpired(step: Step) {
  return (error: unknown) => {
    if (errorCode(error) !== "token_invalid") throw error;
    show(step);
  };
}

/** Returns the entered email address, and the workspace if the server needs one. */
export function enteredAccount() {
  const { email, workspace, options } = useFlow.getState();
  return { email: email.trim(), workspace: options?.workspace_required ? workspace.trim() : undefined };
}

/** Asks for the second factor or its setup, or opens the application. */
export function proceed(outcome: Schemas["SignInOutcome"]): void {
  if ("second_factor" in outcome) {
    show({ name: "secondFactor", token: outcome.second_factor });
    return;
  }
  if (outcome.must_enroll) {
    show({ name: "enroll", csrfToken: outcome.csrf_token ?? "" });
    return;
  }
  const { workspace, returnTo } = useFlow.getState();
  if (workspace) localStorage.setItem(WORKSPACE_KEY, workspace.trim());
  // The tab may still hold another user's token or unsent messages.
  for (const key of Object.keys(sessionStorage)) if (key.startsWith("kaiwa:")) sessionStorage.removeItem(key);
  // An offline start must not continue as the previous user.
  void forgetUser();
  show({ name: "loading" });
  location.replace(returnTo ?? homePath(outcome.permissions));
}

/** Leaves for the identity provider, which returns to this page. */
export function startSingleSignOn(): void {
  const { returnTo = "" } = useFlow.getState();
  const { workspace } = enteredAccount();
  const query = new URLSearchParams({ return_to: "/sign-in" });
  if (workspace) {
    query.set("workspace", workspace);
    localStorage.setItem(WORKSPACE_KEY, workspace);
  }
  // Stored here, because the redirect after a failure would not carry it.
  sessionStorage.setItem(RETURN_KEY, returnTo);
  location.assign(`/v1/login?${query}`);
}

async function route(url: URL): Promise<void> {
  const query = url.searchParams;
  const fragment = new URLSearchParams(url.hash.slice(1));
  const ssoError = fragment.get("error");
  const options = await unwrap(api.GET("/v1/sign-in-options"));
  useFlow.setState({
    options: { ...options, workspace_required: options.workspace_required || ssoError === "sso_not_configured" },
    workspace: query.get("workspace") ?? localStorage.getItem(WORKSPACE_KEY) ?? "",
    returnTo: safeReturnTo(query.get("return_to") ?? sessionStorage.getItem(RETURN_KEY), url.origin),
  });

  const token = fragment.get("invitation");
  if (token) {
    return unwrap(api.POST("/v1/invitations/lookup", { body: { token } })).then(
      (details) => show({ name: "invitation", token, details }),
      onExpired({ name: "invitationExpired" }),
    );
  }
  const resetToken = fragment.get("reset");
  if (resetToken) return show({ name: "reset", token: resetToken });
  // Only known messages are shown, because anyone can write this URL.
  if (ssoError !== null) return show({ name: "signIn", failure: messageForCode(ssoError) ?? t("auth.ssoFailed") });
  // A page that sent the user here with a reason would do so again, so do not return to it.
  const reason = `auth.reason.${query.get("reason")}`;
  if (isMessageKey(reason)) return show({ name: "signIn", notice: t(reason) });

  const session = await fetch("/v1/session");
  if (session.ok) return proceed(await session.json());
  // A link with `#token=` signs in without a cookie.
  if (credential.isEmbedded) return location.replace(useFlow.getState().returnTo ?? "/");
  show({ name: "signIn" });
}

/** Shows the step that a URL of the sign-in page asks for. */
export function start(href: string): void {
  const url = new URL(href);
  // In the address bar, a token could be seen or copied along with the URL.
  if (url.hash) history.replaceState(history.state, "", url.pathname + url.search);
  show({ name: "loading" });
  route(url).catch((error) => show({ name: "failed", error, retry: () => start(href) }));
}
