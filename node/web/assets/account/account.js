// The account page: password, two-factor authentication, passkeys, single sign-on and sessions.

import { alert, button, buttons, codeField, emailField, field, focusIn, form, messageFor, newPasswordField, notice, quiet } from "/web/account/forms.js";
import { language, t } from "/web/account/words.js";
import { $ } from "/web/page.js";
import { element, make } from "/web/parts.js";
import { authenticate, canOpen, credential, has, request, returnToSignIn, signOut } from "/web/session.js";

const METHODS = {
  password: t("Password"),
  totp: t("Two-factor authentication"),
  recovery_code: t("Recovery code"),
  passkey: t("Passkey"),
  sso: t("Single sign-on"),
  invitation: t("Invitation"),
  password_reset: t("Password reset"),
};
// Browsers also name their ancestors, so the first match counts.
const BROWSERS = [["Edg", "Edge"], ["Firefox", "Firefox"], ["Chrome", "Chrome"], ["CriOS", "Chrome"], ["Safari", "Safari"]];
const SYSTEMS = [["Android", "Android"], ["iPhone", "iOS"], ["iPad", "iPadOS"], ["Windows", "Windows"], ["Mac OS", "macOS"], ["CrOS", "ChromeOS"], ["Linux", "Linux"]];

const call = (...given) => request(...given).catch((error) => (error.status === 401 ? returnToSignIn(error.code) : Promise.reject(error)));
const when = (at) => new Date(at).toLocaleString(language, { dateStyle: "medium", timeStyle: "short" });
const deviceName = (userAgent) => [BROWSERS, SYSTEMS].flatMap((all) => all.find(([mark]) => userAgent.includes(mark))?.[1] ?? []).join(", ") || t("Unknown device");
const row = (title, details, action) => make("li", {}, make("div", {}, element("p", "", title), quiet(details)), action);
const rows = (items) => (items.length ? make("ul", { className: "rows" }, ...items) : "");

/** Tells a password manager whose password a form is about. */
const usernameField = () => Object.assign(emailField({ value: credential.person.email ?? "", readOnly: true }), { hidden: true });
const currentPasswordField = () => field(t("Current password"), "current_password", { type: "password", autocomplete: "current-password" });

/** A part of the page. `render(section, account)` returns its usual content, which a task replaces step by step. */
class Section {
  constructor(id, title, render) {
    this.heading = make("h2", { id: `${id}-title`, tabIndex: -1 }, title);
    this.root = make("section", { id, className: "panel", "aria-labelledby": this.heading.id });
    this.render = render;
  }

  async load(account) {
    this.root.replaceChildren(this.heading, ...(await this.render(this, account)));
  }

  /** Shows one step of a task. */
  step(...parts) {
    this.root.replaceChildren(this.heading, ...parts);
    focusIn(this.root);
  }

  /** Ends a task, and reports its result. */
  async finish(message) {
    await this.load(await call("GET", "/v1/me/account"));
    const result = message ? notice(message) : null;
    if (result) this.heading.after(result);
    (result ?? this.heading).focus();
  }

  cancelButton() {
    return button(t("Cancel"), () => this.finish());
  }

  /** Sends a sensitive request and passes its response to `next`. Asks for the password if the sign-in is not recent. */
  confirmed(path, next) {
    return call("POST", path, {}).then(next, (error) => {
      if (error.code !== "password_required") throw error;
      const submit = ({ current_password: password }) => call("POST", path, { password }).then(next);
      this.step(quiet(t("Enter your password to continue.")), form([usernameField(), currentPasswordField()], t("Continue"), submit, { more: [this.cancelButton()] }));
    });
  }

  /** Returns a button that asks `question` before it sends a sensitive request. */
  askingButton(text, question, path, next, attributes) {
    const confirm = button(text, () => this.confirmed(path, next), { className: "primary" });
    return button(text, () => this.step(notice(question), buttons(confirm, this.cancelButton())), attributes);
  }
}

function renderPassword(section) {
  const submit = async ({ current_password, password }) => {
    await call("POST", "/v1/me/password", { current_password, password });
    await Promise.all([section.finish(t("Your password has changed, and your other sessions have ended.")), sessions.load()]);
  };
  const change = () => section.step(form([usernameField(), currentPasswordField(), newPasswordField(t("New password"))], t("Save password"), submit, { more: [section.cancelButton()] }));
  return [quiet(t("Changing your password signs you out on all other devices.")), buttons(button(t("Change password"), change))];
}

function showRecoveryCodes(section, { recovery_codes: codes }) {
  const download = () => make("a", { href: `data:text/plain,${encodeURIComponent(`${codes.join("\n")}\n`)}`, download: "kaiwa-recovery-codes.txt" }).click();
  section.step(notice(t("Save these recovery codes in a safe place. Each one signs you in once if you lose your phone. They are not shown again.")),
    make("ul", { className: "codes" }, ...codes.map((code) => element("li", "", code))),
    buttons(button(t("I have saved them"), () => section.finish(), { className: "primary" }), button(t("Download"), download)));
}

function renderTwoFactor(section, { totp_enabled, recovery_codes_left }) {
  const showCodes = (response) => showRecoveryCodes(section, response);
  if (totp_enabled) {
    return [quiet(t("On. Recovery codes left: {}.", recovery_codes_left)), buttons(
      section.askingButton(t("Replace recovery codes"), t("Your current recovery codes will stop working."), "/v1/me/recovery-codes", showCodes),
      section.askingButton(t("Turn off"), t("Your password alone will be enough to sign in."), "/v1/me/totp/disable", () => section.finish(t("Two-factor authentication is off."))))];
  }
  const enroll = ({ secret, qr_svg }) => section.step(element("p", "", t("Scan this QR code with your authenticator app, and enter the code that it shows.")),
    make("img", { className: "qr", alt: t("QR code for your authenticator app"), src: `data:image/svg+xml,${encodeURIComponent(qr_svg)}` }),
    make("p", {}, element("span", "quiet", t("Or enter this key:")), make("br"), element("code", "", secret.replace(/.{4}(?=.)/g, "$& "))),
    form([codeField()], t("Turn on"), (values) => call("POST", "/v1/me/totp/confirm", values).then(showCodes), { more: [section.cancelButton()] }));
  return [quiet(t("Off. Protect your account with a code from an authenticator app in addition to your password.")),
    buttons(button(t("Set up"), () => section.confirmed("/v1/me/totp", enroll)))];
}

function renderPasskeys(section, { passkeys, passkeys_available }) {
  const register = ({ token, options }) => {
    const submit = async ({ name }) => {
      const created = await navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(options) });
      await call("POST", "/v1/me/passkeys", { token, name, credential: created.toJSON() });
      await section.finish(t("The passkey was added."));
    };
    const name = field(t("Passkey name"), "name", { maxLength: 64, autocomplete: "off", hint: t("For example, “Work laptop”.") });
    const messages = { passkey_rejected: t("The passkey could not be added. Select Cancel and start again.") };
    section.step(form([name], t("Create passkey"), submit, { messages, more: [section.cancelButton()] }));
  };
  const item = ({ id, name, created_at_ms, last_used_at_ms }) => row(name, last_used_at_ms ? t("Last used {}", when(last_used_at_ms)) : t("Added {}", when(created_at_ms)),
    section.askingButton(t("Remove"), t("You will no longer be able to sign in with “{}”.", name), `/v1/me/passkeys/${encodeURIComponent(id)}/remove`,
      () => section.finish(t("The passkey was removed.")), { ariaLabel: `${t("Remove")}: ${name}` }));
  const canAdd = passkeys_available && window.PublicKeyCredential?.parseCreationOptionsFromJSON;
  return [quiet(t("Sign in with your fingerprint, face or screen lock instead of a password.")), rows(passkeys.map(item)),
    canAdd ? buttons(button(t("Add a passkey"), () => section.confirmed("/v1/me/passkeys/options", register))) : element("p", "", t("Passkeys need an HTTPS address and a current browser."))];
}

function renderSingleSignOn(section, { sso, has_password }) {
  if (sso) {
    const linked = quiet(t("Your account is linked to your company's identity provider."));
    // Without a password, unlinking could leave the person with no way to sign in.
    if (!has("members:write") || !has_password) return [linked, element("p", "", t("To unlink it, contact your administrator."))];
    const unlink = async () => {
      await call("DELETE", `/v1/admin/tenants/${credential.person.tenant}/agents/${credential.person.agent}/sso`);
      await Promise.all([section.finish(t("Your account is no longer linked.")), sessions.load()]);
    };
    const ask = () => section.step(notice(t("This signs you out on all other devices.")), buttons(button(t("Unlink account"), unlink, { className: "primary" }), section.cancelButton()));
    return [linked, buttons(button(t("Unlink account"), ask))];
  }
  const messages = { forbidden: t("Sign out and sign in again, and then link your account."), unknown_login: t("Your workspace does not use single sign-on."), login_unavailable: messageFor("sso_provider_error") };
  const link = async () => location.assign((await call("POST", "/v1/me/sso", {})).url);
  return [quiet(t("Link your account to sign in through your company.")), buttons(button(t("Link account"), link, { messages }))];
}

async function renderSessions(section) {
  const item = ({ id, current, method, created_at_ms, address, user_agent }) => {
    const revoke = () => call("DELETE", `/v1/me/sessions/${id}`).catch((error) => error.status === 404 || Promise.reject(error)).then(() => section.finish(t("The session has ended.")));
    return row(deviceName(user_agent), [when(created_at_ms), address, METHODS[method] ?? method].join(" · "),
      current ? element("span", "badge", t("This device")) : button(t("Revoke"), revoke, { ariaLabel: `${t("Revoke")}: ${deviceName(user_agent)}, ${when(created_at_ms)}` }));
  };
  return [quiet(t("You are signed in on these devices. Revoke any session that you do not recognize.")), rows((await call("GET", "/v1/me/sessions")).sessions.map(item))];
}

const sessions = new Section("sessions", t("Sessions"), renderSessions);

async function show() {
  const account = await call("GET", "/v1/me/account");
  const own = [new Section("password", t("Password"), renderPassword), new Section("two-factor", t("Two-factor authentication"), renderTwoFactor), new Section("passkeys", t("Passkeys"), renderPasskeys)];
  const sso = account.sso || account.sso_available ? [new Section("sso", t("Single sign-on"), renderSingleSignOn)] : [];
  const sections = [...(account.has_password ? own : []), ...sso, sessions];
  await Promise.all(sections.map((section) => section.load(account)));
  const pages = [["/workspace", t("Desk")], ["/console", t("Wallboard")], ["/admin", t("Administration")]].filter(([path]) => canOpen(path));
  $("page").replaceChildren(
    make("header", {}, element("p", "brand", "kaiwa"), make("nav", {}, ...pages.map(([href, title]) => make("a", { href }, title))), buttons(button(t("Sign out"), signOut))),
    make("div", {}, element("h1", "", t("Your account")), quiet([credential.person.name, account.email].filter(Boolean).join(" · "))),
    ...sections.map(({ root }) => root));
}

const showOutage = (...more) => $("page").replaceChildren(alert(messageFor("unavailable")), ...more);

document.documentElement.lang = language;
document.title = `${t("Your account")} · kaiwa`;
await authenticate({ needsToken: false, onFailure: showOutage });
await show().catch(() => showOutage(buttons(button(t("Try again"), show))));
