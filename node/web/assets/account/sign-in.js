// The sign-in page. It is also the target of invitation, setup and password reset links, and of single sign-on errors.

import { alert, button, buttons, codeField, emailField, field, focusIn, form, link, messageFor, newPasswordField, notice, quiet, VERBATIM } from "/web/account/forms.js";
import { language, t } from "/web/account/words.js";
import { $ } from "/web/page.js";
import { element, make } from "/web/parts.js";
import { clearCachedData, homePage, request } from "/web/session.js";

const WORKSPACE_KEY = "kaiwa:workspace";
const RETURN_KEY = "kaiwa:return-to";
const REASONS = new Map([
  ["signed_out", t("You have signed out.")],
  ["session_ended", t("Your session has ended. Sign in again to continue.")],
  ["token_rejected", t("Your link has expired or was revoked. Open a new link, or sign in.")],
]);
const DISABLED = { forbidden: t("Your account is disabled. Contact your administrator.") };

const query = new URLSearchParams(location.search);
/** What the person has entered so far, for the next screen. */
const entered = { workspace: query.get("workspace") ?? localStorage.getItem(WORKSPACE_KEY) ?? "", email: "" };
let options;

function show(title, ...parts) {
  document.title = `${title} · kaiwa`;
  $("page").replaceChildren(element("p", "brand", "kaiwa"), make("section", { className: "panel" }, make("h1", { tabIndex: -1 }, title), ...parts));
  focusIn($("page"));
}

/** Returns the page to open after signing in, or `null`. Only the staff pages of this origin qualify. */
function returnTo() {
  try {
    const url = new URL(query.get("return_to"), location.origin);
    return url.origin === location.origin && /^\/(workspace|console|admin|account)$/.test(url.pathname) ? url.pathname + url.search : null;
  } catch {
    return null;
  }
}

/** Continues with the response to a sign-in request. */
function proceed(outcome) {
  if (outcome.second_factor) return showSecondFactor(outcome.second_factor);
  localStorage.setItem(WORKSPACE_KEY, entered.workspace || outcome.tenant);
  clearCachedData();
  return location.replace(returnTo() ?? homePage(outcome));
}

const remembered = (name) => ({ value: entered[name], oninput: ({ target }) => (entered[name] = target.value.trim()) });
const workspaceField = () => (options.workspace_required ? field(t("Workspace"), "workspace", { autocomplete: "organization", ...VERBATIM, ...remembered("workspace") }) : "");
const backLink = () => link(t("Back to sign-in"), () => showSignIn());

async function signInWithPasskey() {
  const { token, options: challenge } = await request("POST", "/v1/login/passkey/options", {});
  const credential = await navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(challenge) });
  proceed(await request("POST", "/v1/login/passkey", { token, credential: credential.toJSON() }));
}

function showSignIn(message = "") {
  const workspace = workspaceField();
  const password = field(t("Password"), "password", { type: "password", autocomplete: "current-password" });
  const incorrect = workspace ? t("The workspace, email or password is incorrect. Check them and try again.") : t("The email or password is incorrect. Check them and try again.");
  const singleSignOn = () => {
    if (workspace && !workspace.input.reportValidity()) return;
    if (workspace) localStorage.setItem(WORKSPACE_KEY, entered.workspace);
    sessionStorage.setItem(RETURN_KEY, returnTo() ?? "");
    // Coming back to this page lets it choose the destination by the person's permissions.
    const return_to = `/sign-in${returnTo() ? `?${new URLSearchParams({ return_to: returnTo() })}` : ""}`;
    location.assign(`/v1/login?${new URLSearchParams({ ...(workspace ? { workspace: entered.workspace } : {}), return_to })}`);
  };
  const messages = { ...DISABLED, invalid_credentials: t("This passkey is not registered. Use another one, or your password."), token_invalid: messageFor("NotAllowedError") };
  const hasPasskeys = options.passkeys && window.PublicKeyCredential?.parseRequestOptionsFromJSON;
  const others = [hasPasskeys && button(t("Sign in with a passkey"), signInWithPasskey, { messages }), options.sso && button(t("Use single sign-on"), singleSignOn)].filter(Boolean);
  show(t("Sign in"), message,
    form([workspace, emailField(remembered("email")), password], t("Sign in"), (values) => request("POST", "/v1/login/password", values).then(proceed),
      { messages: { ...DISABLED, invalid_credentials: incorrect }, more: [link(t("Forgot your password?"), showForgotPassword)] }),
    ...(others.length ? [element("p", "divider", t("or")), buttons(...others)] : []));
}

function showSecondFactor(token, usesRecoveryCode = false) {
  const submit = ({ code }) => request("POST", "/v1/login/second-factor", { token, code }).then(proceed, (error) => {
    if (error.code !== "token_invalid") throw error;
    showSignIn(alert(t("The sign-in took too long. Enter your password again.")));
  });
  const [hint, code, incorrect, other] = usesRecoveryCode
    ? [t("Enter one of the recovery codes that you saved. If you have none, contact your administrator."), field(t("Recovery code"), "code", { autocomplete: "off", ...VERBATIM }),
      t("This recovery code is incorrect or was already used. Try another one."), t("Use your authenticator app")]
    : [t("Enter the code from your authenticator app."), codeField(), t("The code is incorrect or was already used. Wait for the next code and try again."), t("Use a recovery code")];
  show(t("Two-factor authentication"), quiet(hint), form([code], t("Verify"), submit,
    { messages: { invalid_credentials: incorrect }, more: [link(other, () => showSecondFactor(token, !usesRecoveryCode)), backLink()] }));
}

function showForgotPassword() {
  const title = t("Reset your password");
  if (!options.password_reset) return show(title, element("p", "", t("This server does not send email. Ask your administrator for a password reset link.")), buttons(backLink()));
  const submit = async (values) => {
    await request("POST", "/v1/password-reset", values);
    show(t("Check your email"), element("p", "", t("If {} has an account, a link is on its way. It is valid for one hour.", values.email)), buttons(backLink()));
  };
  return show(title, quiet(t("We will email you a link to choose a new password.")), form([workspaceField(), emailField(remembered("email"))], t("Send link"), submit, { more: [backLink()] }));
}

/** Returns an error handler that explains a link that no longer works. */
const onInvalidLink = (advice, ...actions) => (error) => {
  if (error.code !== "token_invalid") throw error;
  show(t("This link is no longer valid"), element("p", "", advice), buttons(...actions, backLink()));
};

function showReset(token) {
  const onError = onInvalidLink(t("It has expired or was already used."), button(t("Request a new link"), showForgotPassword, { className: "primary" }));
  const submit = ({ password }) => request("POST", "/v1/password-reset/confirm", { token, password }).then(proceed, onError);
  show(t("Choose a new password"), quiet(t("This signs you out on all other devices.")), form([newPasswordField(t("New password"))], t("Save password"), submit));
}

function showInvitation(token) {
  const onError = onInvalidLink(t("It has expired or was already used. Sign in if you already have an account, or ask your administrator for a new link."));
  return request("POST", "/v1/invitations/lookup", { token }).then(({ workspace, email, name }) => {
    const submit = (values) => {
      entered.workspace = values.workspace ?? workspace;
      return request("POST", "/v1/invitations/accept", { token, ...values }).then(proceed, onError);
    };
    if (email) {
      return show(t("Join {}", workspace), quiet(t("Welcome, {}. Choose a password to get started.", name)),
        form([emailField({ value: email, readOnly: true }), newPasswordField(t("Password"))], t("Create account"), submit));
    }
    const fields = [
      field(t("Workspace name"), "workspace", { autocomplete: "organization", maxLength: 64, hint: t("For example, the name of your company.") }),
      field(t("Your name"), "name", { autocomplete: "name", maxLength: 64 }),
      emailField(),
      newPasswordField(t("Password")),
    ];
    return show(t("Set up your workspace"), quiet(t("Create the owner's account. You can invite your team afterward.")), form(fields, t("Create account"), submit));
  }, onError);
}

async function route(fragment) {
  options ??= await request("GET", "/v1/sign-in-options");
  const invitation = fragment.get("invitation");
  if (invitation) return showInvitation(invitation);
  if (fragment.get("reset")) return showReset(fragment.get("reset"));
  if (fragment.has("error")) {
    // The server's redirect does not say where the person wanted to go.
    query.set("return_to", sessionStorage.getItem(RETURN_KEY) ?? "");
    if (fragment.get("error") === "sso_not_configured") options.workspace_required = true;
    // Only known messages are shown, because anyone can write this URL.
    return showSignIn(alert(messageFor(fragment.get("error")) ?? t("Single sign-on failed. Try again, or contact your administrator.")));
  }
  // A page that sent the person here with a reason would send them here again.
  const reason = REASONS.get(query.get("reason"));
  const person = reason ? null : await request("GET", "/v1/session").catch(() => null);
  return person ? proceed(person) : showSignIn(reason && notice(reason));
}

function start() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  // In the address bar, a token could be seen or copied along with the URL.
  history.replaceState(null, "", location.pathname + location.search);
  route(fragment).catch((error) => show(t("Sign in"), element("p", "", messageFor(error.code) ?? messageFor("unavailable")),
    buttons(button(t("Try again"), () => route(fragment), { className: "primary" }))));
}

document.documentElement.lang = language;
addEventListener("hashchange", start);
start();
