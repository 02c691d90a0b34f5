// Forms, buttons and error messages for the sign-in and account pages.

import { t } from "/web/account/words.js";
import { element, make } from "/web/parts.js";

/** What to tell a person about an error code. A form can override an entry. */
const MESSAGES = {
  cross_origin_request: t("This address does not match the server's public URL. Ask your administrator for the correct address."),
  csrf_token_invalid: t("You have signed in again in another tab. Reload this page."),
  passkeys_unavailable: t("Passkeys are not available at this address. Use your password."),
  rate_limited: t("There were too many attempts. Wait a few minutes and try again."),
  unavailable: t("The server is not available. Check your connection and try again."),
  weak_password: t("This password is too easy to guess. Use at least 10 characters, such as several unrelated words."),
  wrong_code: t("The code is incorrect. Enter the code that your app shows now."),
  wrong_password: t("Your current password is incorrect. Enter it again."),
  sso_already_linked: t("This account is already linked to another identity. Contact your administrator."),
  sso_denied: t("Your identity provider declined the sign-in. Try again, or contact your administrator."),
  sso_email_unverified: t("Verify your email address with your identity provider, and then try again."),
  sso_invalid_state: t("The sign-in took too long or began in another browser. Try again."),
  sso_invalid_token: t("The identity provider's response could not be verified. Contact your administrator."),
  sso_link_required: t("Sign in with your password first, and then link single sign-on on your account page."),
  sso_no_access: t("You do not have access to this workspace. Ask your administrator for an invitation."),
  sso_not_configured: t("Single sign-on is not set up for this workspace. Check the workspace name, or use your password."),
  sso_provider_error: t("Your identity provider could not be reached. Try again later."),
  sso_required: t("This workspace requires single sign-on. Select “Use single sign-on” on the sign-in page."),
  // The names of WebAuthn's exceptions.
  InvalidStateError: t("This device already has a passkey for your account."),
  NotAllowedError: t("The passkey request was canceled or timed out. Try again."),
  SecurityError: t("Passkeys are not available at this address. Use your password."),
};

/** The field that an error code is about, if the response does not say. */
const FIELDS = { wrong_password: "current_password" };

export const messageFor = (code) => (Object.hasOwn(MESSAGES, code) ? MESSAGES[code] : undefined);

function explain(error, messages) {
  const code = error instanceof DOMException ? error.name : error.code;
  const isOutage = "status" in error && !(error.status < 500);
  return messages[code] ?? messageFor(code) ?? (isOutage ? MESSAGES.unavailable : error.status === 429 ? MESSAGES.rate_limited : error.message);
}

export const quiet = (text) => element("p", "quiet", text);
export const notice = (text) => make("p", { className: "notice", role: "status", tabIndex: -1 }, text);
export const alert = (text) => make("p", { className: "error", role: "alert" }, text);
export const buttons = (...all) => make("div", { className: "buttons" }, ...all);

let fieldCount = 0;

/** Returns a labeled input, which is its property `input`. */
export function field(label, name, { hint, ...attributes } = {}) {
  const id = `field-${++fieldCount}`;
  const input = make("input", { id, name, required: true, ...attributes, ...(hint ? { "aria-describedby": `${id}-hint` } : {}) });
  const made = make("div", { className: "field" }, make("label", { htmlFor: id }, label), input, hint ? Object.assign(quiet(hint), { id: `${id}-hint` }) : "");
  return Object.assign(made, { input });
}

export const VERBATIM = { autocapitalize: "none", spellcheck: false };

// Not `type="email"`, which rejects some addresses that mail servers accept.
export const emailField = (more) => field(t("Email"), "email", { inputMode: "email", autocomplete: "username", ...VERBATIM, ...more });
export const codeField = () => field(t("6-digit code"), "code", { inputMode: "numeric", autocomplete: "one-time-code", ...VERBATIM });
export const newPasswordField = (label) =>
  field(label, "password", { type: "password", autocomplete: "new-password", minLength: 10, hint: t("At least 10 characters. Several unrelated words work well.") });

/** Returns a function that runs `work` unless it is still running, and passes a failure to `place` as an element. */
function guarded(control, work, messages, place) {
  let shown;
  return async () => {
    if (control.ariaBusy) return;
    shown?.remove();
    control.ariaBusy = "true";
    try {
      await work();
    } catch (error) {
      shown = alert(explain(error, messages));
      place(shown, error);
    } finally {
      control.ariaBusy = null;
    }
  };
}

/** Returns a button that shows its errors next to itself. `messages` overrides the text for error codes. */
export function button(text, work, { messages = {}, ...attributes } = {}) {
  const made = make("button", { type: "button", ...attributes }, text);
  made.onclick = guarded(made, work, messages, (shown) => made.parentElement.append(shown));
  return made;
}

export const link = (text, work) => button(text, work, { className: "link" });

/** Returns a form that calls `submit(values)`. On failure, it shows why and focuses the field to correct. */
export function form(fields, action, submit, { messages = {}, more = [] } = {}) {
  const primary = make("button", { className: "primary" }, action);
  const made = make("form", { method: "post" }, ...fields, buttons(primary, ...more));
  const run = guarded(primary, () => submit(Object.fromEntries(new FormData(made))), messages, (shown, { code, errors }) => {
    primary.parentElement.before(shown);
    const name = FIELDS[code] ?? errors?.[0]?.pointer?.slice(1);
    const input = code === "invalid_credentials" ? [...made.querySelectorAll("input")].at(-1) : made.elements.namedItem(name);
    if (!input) return;
    input.ariaInvalid = "true";
    input.focus();
    input.select();
  });
  made.onsubmit = (event) => {
    event.preventDefault();
    for (const input of made.elements) input.ariaInvalid = null;
    run();
  };
  return made;
}

/** Focuses the first empty field in `root`, or else the element that introduces it. */
export function focusIn(root) {
  const empty = [...root.querySelectorAll("input")].find((input) => !input.value && input.checkVisibility());
  (empty ?? root.querySelector(".notice") ?? root.querySelector("h1, h2"))?.focus();
}
