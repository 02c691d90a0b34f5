// Invitations, and the recovery of other people's accounts.

import { call, can, every, get, isOperator, of } from "/web/office/api.js";
import { button, buttons, copyable, panel, plain, popup, quiet, risky, select, table, when } from "/web/office/look.js";
import { label, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";
import { credential } from "/web/session.js";

function showLink(title, { url, expires_at_ms, emailed, email_error }) {
  popup(title,
    email_error ? element("p", "banner", t("The email was not sent: {}", email_error)) : "",
    element("p", "", emailed ? t("The link was sent by email. You can also copy it.") : t("Copy this link and send it to the person.")),
    copyable(url), quiet(t("It works once, until {}. Anyone who has it can set the password.", when(expires_at_ms))));
}

/** Opens a dialog that asks for an email address and `fields`, and passes the form's data to `submit`. */
function askForEmail(title, fields, action, submit) {
  const email = make("input", { name: "email", inputMode: "email", required: true, autocomplete: "off", spellcheck: false });
  const form = make("form", { className: "stack", onsubmit: (event) => event.preventDefault() }, make("label", {}, t("Email"), email), ...fields);
  form.append(buttons(Object.assign(button(action, () => form.reportValidity() && submit(new FormData(form)), "primary"), { type: "submit" })));
  popup(title, form);
  email.focus();
}

/** Opens a dialog with a form, and sends the invitation that `body(values)` returns. */
function askAndInvite(go, fields, body) {
  askForEmail(t("Invite a person"), fields, t("Invite"), async (values) => {
    const link = await call("POST", of("/invitations"), { email: values.get("email"), ...body(values) });
    await go({}, t("Saved."));
    showLink(t("Invitation link"), link);
  });
}

function changeEmail(go, agent, name) {
  const password = make("input", { name: "password", type: "password", autocomplete: "current-password" });
  const confirmation = make("label", { hidden: true }, t("Your password"), password);
  const hint = quiet(t("The person signs in with the new address. Unused invitation and password reset links stop working."));
  askForEmail(t("Change the email address of {}", name), [confirmation, hint], t("Save"), async (values) => {
    const email = values.get("email");
    try {
      await call("PUT", of(`/agents/${agent}/email`), { email, password: password.value || undefined }, { shown: { email } });
    } catch (error) {
      if (error.code !== "password_required") throw error;
      // People confirm a change to their own address.
      [confirmation.hidden, password.required] = [false, true];
      return password.focus();
    }
    return go({}, t("Saved."));
  });
}

async function invite(go) {
  const [{ roles }, teams] = can("members:read") ? await Promise.all([get("/roles"), every("/resources/team", "resources")]) : [{ roles: [] }, []];
  const grantable = roles.filter(({ permissions }) => permissions.every((permission) => can(permission)));
  const role = select("role", grantable.map(({ name, built_in }) => [name, built_in ? label(name) : name]), "agent", () => {});
  const team = ({ name }) => make("label", {}, make("input", { type: "checkbox", name: "teams", value: name }), name);
  askAndInvite(go, [
    make("label", {}, t("Name"), make("input", { name: "name", required: true, maxLength: 64, autocomplete: "off" })),
    grantable.length ? make("label", {}, t("Role"), Object.assign(role, { required: true })) : "",
    teams.length ? make("fieldset", { className: "choices" }, element("legend", "", t("Teams")), ...teams.map(team)) : "",
    quiet(t("To offer conversations to this person, add them to a queue under Agents.")),
  ], (values) => ({ name: values.get("name"), role: values.get("role"), teams: values.getAll("teams") }));
}

function accountFacts({ email, has_password, totp_enabled, passkey_count, sso, invitation_expires_at_ms, last_sign_in_at_ms }) {
  const methods = [has_password && t("Password"), totp_enabled && t("Authenticator app"), passkey_count && t("Passkeys: {}", passkey_count), sso && t("Single sign-on")];
  const facts = [
    [t("Email"), email ?? "–"],
    [t("Sign-in methods"), methods.filter(Boolean).join(" · ") || "–"],
    [t("Invitation expires"), invitation_expires_at_ms && when(invitation_expires_at_ms)],
    [t("Last sign-in"), last_sign_in_at_ms ? when(last_sign_in_at_ms) : t("No active session")],
  ];
  return make("dl", { className: "meanings" }, ...facts.filter(([, value]) => value).flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));
}

/** Returns the panel that shows how an agent signs in, with the actions that apply to their account. */
export async function accountPanel(go, agent, name) {
  const account = await get(`/agents/${agent}/account`);
  if (!can("members:write")) return panel(t("Account"), accountFacts(account));
  const { email, has_password, totp_enabled, passkey_count, sso, last_sign_in_at_ms } = account;
  // People change their own credentials on their account page. Only the operator can add a password to a linked account.
  const canRecover = email && (isOperator ? has_password || sso : has_password && agent !== credential.person?.agent);
  const remove = (path) => () => call("DELETE", of(`/agents/${agent}/${path}`)).then(() => go({}, t("Saved.")));
  const actions = [
    !has_password && !sso && !passkey_count && button(t("Invite"), () => askAndInvite(go, [], () => ({ agent }))),
    canRecover && button(t("Create a password reset link"), () => call("POST", of(`/agents/${agent}/password-reset`), {}).then((link) => showLink(t("Password reset link"), link))),
    button(t("Change email address"), () => changeEmail(go, agent, name)),
    sso && risky(t("Unlink single sign-on"), t("Unlink {} from the identity provider, and sign them out on all devices?", name), remove("sso")),
    canRecover && (totp_enabled || passkey_count) && risky(t("Reset two-factor authentication"), t("Remove the authenticator app, recovery codes and passkeys of {}?", name), remove("second-factors")),
    last_sign_in_at_ms && risky(t("End all sessions"), t("Sign {} out on all devices?", name), remove("sessions")),
  ];
  return panel(t("Account"), accountFacts(account), buttons(...actions.filter(Boolean)));
}

async function show({ root, go }) {
  const pending = can("members:read") ? (await get("/invitations")).invitations : [];
  const ask = (question, hint, action, work) => popup(question, quiet(hint), buttons(button(action, work, "primary")));
  const resend = ({ agent, name }) => ask(t("Invite {} again?", name), t("The previous link stops working."), t("Resend"), async () => {
    const link = await call("POST", of(`/invitations/${agent}/resend`), {});
    await go({}, t("Saved."));
    showLink(t("Invitation link"), link);
  });
  const revoke = ({ agent, name }) => ask(t("Revoke the invitation of {}?", name), t("The link stops working. The person stays in the list of agents."), t("Revoke"),
    () => call("DELETE", of(`/invitations/${agent}`)).then(() => go({}, t("Revoked."))));
  const columns = [
    plain("name"),
    plain("email"),
    { name: "role", text: ({ role }) => label(role) },
    { name: "expires_at_ms", title: t("Expires"), text: ({ expires_at_ms }) => when(expires_at_ms), mark: ({ expires_at_ms }) => expires_at_ms <= Date.now() && "late" },
    { name: "resend", isAction: true, text: () => t("Resend"), open: resend },
    { name: "revoke", isAction: true, text: () => t("Revoke"), open: revoke },
  ];
  root.append(panel("", buttons(button(t("Invite a person"), () => invite(go), "primary")), table(columns, pending, { empty: t("No pending invitations.") })));
}

export const invitations = {
  title: t("Invitations"),
  about: t("People join with a link, by email or copied by you. Invitations stay here until they are accepted."),
  doc: "administrators/accounts.md",
  show,
};
