// Who gets in, as what, and what they did.

import { loading } from "/web/office/agents.js";
import { call, can, every, get, hex, names, of, publicAddress, randomBytes, session } from "/web/office/api.js";
import { form } from "/web/office/form.js";
import { button, buttons, copyable, panel, plain, popup, quiet, risky, sideBySide, table, when } from "/web/office/look.js";
import { label, t } from "/web/office/words.js";
import { make } from "/web/parts.js";

async function showKeys({ root, go, command }) {
  command(loading());
  const { keys: all } = await get("/keys");
  const pathOf = (kid) => of(`/keys/${encodeURIComponent(kid)}`);
  const remove = ({ kid }) => popup(t("Remove {}?", kid), quiet(t("Whoever has a token that it signed is signed out at once.")),
    buttons(button(t("Remove"), () => call("DELETE", pathOf(kid)).then(() => go({}, t("Removed."))), "primary")));
  const kid = make("input", { name: "kid", required: true, maxLength: 64 });
  const pem = make("textarea", { name: "pem", rows: 3 });
  const add = async () => {
    if (!kid.reportValidity()) return;
    if (all.some((key) => key.kid === kid.value)) throw new Error(t("There is a key of this name."));
    const key = pem.value.trim() ? { algorithm: "EdDSA", material: pem.value } : { algorithm: "HS256", material: hex(randomBytes(32)) };
    await call("PUT", pathOf(kid.value), key, { shown: { ...key, material: "…" } });
    await go({}, t("Saved."));
    if (key.algorithm === "HS256") popup(kid.value, quiet(t("This is its secret. It is never shown again.")), copyable(key.material));
  };
  root.append(sideBySide(
    panel("", table([{ ...plain("kid"), title: t("Name") }, plain("algorithm"), { name: "action", text: () => t("Remove"), open: remove }], all)),
    panel(t("A new key"), make("label", {}, t("Name"), kid), make("label", {}, t("Your public key (Ed25519, PEM); without one, a secret is made"), pem), buttons(button(t("Save"), add, "primary")))));
}

export const keys = {
  title: t("Keys"),
  about: t("Your servers sign tokens with these, to say who a customer or an agent is. Those that end with the tenant's id are the cluster's own."),
  doc: "operators/security.md",
  show: showKeys,
};

async function rolesPanel() {
  const [{ roles }, agents] = await Promise.all([get("/roles"), every("/agents", "agents")]);
  const rows = roles.map(({ name, built_in, permissions }) => ({
    role: built_in ? label(name) : name,
    rights: permissions.join(", "),
    who: t("{} agents", agents.filter(({ settings }) => settings.role === name).length),
  }));
  return panel(t("Roles"), table(["role", "rights", "who"].map((name) => plain(name)), rows),
    can("members:write") ? make("a", { href: "?page=agents" }, t("Make someone a supervisor")) : "");
}

async function showRoles(view) {
  const { root, go, command } = view;
  command(loading());
  if (can("members:read")) root.append(await rolesPanel());
  if (!can("security:write")) return;
  const none = (error) => (error.status === 404 ? undefined : Promise.reject(error));
  const [login, address] = await Promise.all([get("/login").catch(none), publicAddress()]);
  const edited = await form("Login", login, view.edited);
  const save = async () => {
    const hidden = (secret) => secret && "…";
    const { value } = edited;
    if (!edited.reportValidity()) return;
    await call("PUT", of("/login"), value, { shown: { ...value, client_secret: hidden(value.client_secret), scim_token: hidden(value.scim_token) } });
    go({}, t("Saved."));
  };
  const end = risky(t("Remove"), t("Sign out everybody who came by this login?"), () => call("DELETE", of("/login")).then(() => go({}, t("Removed."))));
  root.append(
    panel(t("Your company's login (OpenID Connect)"),
      ...(login ? [copyable(`${address}/v1/login?workspace=${session.tenant}`), make("p", { className: "banner" }, t("Secrets are never shown. Enter them again before you save, or they are removed."))] : []),
      quiet(t("Register this redirect URI with your identity provider:")), copyable(`${address}/v1/login/callback`),
      quiet(t("The provider can grant only permissions that you have. Owners link their own accounts.")),
      edited, buttons(button(t("Save"), save, "primary"), login ? end : "")));
}

export const roles = { title: t("Roles and login"), about: t("Who may do what, and how staff signs in."), means: ["Login"], doc: "administrators/sso.md", show: showRoles };

const RECORDS_AT_ONCE = 200;
const records = async (after, limit, more) => (await get("/audit", { after, limit }, more)).split("\n").filter(Boolean).map((line) => JSON.parse(line));

/** A number that no record is behind, and few before. The log is read forwards, and may have millions. */
async function auditEnd() {
  const goesOn = async (after) => (await records(after, 1, { quiet: true })).length > 0;
  let [low, high] = [0, RECORDS_AT_ONCE / 2];
  while (await goesOn(high)) [low, high] = [high, high * 4];
  while (high - low > RECORDS_AT_ONCE / 2) {
    const middle = Math.floor((low + high) / 2);
    [low, high] = (await goesOn(middle)) ? [middle, high] : [low, middle];
  }
  return high;
}

async function showAudit({ root, command }) {
  command(`kaiwa audit export ${session.tenant} > audit.jsonl\nkaiwa audit verify audit.jsonl`);
  const { queues, agents } = await names();
  const named = (value) => (typeof value === "string" ? value : JSON.stringify(value)).replace(/(que|agt)_[0-9a-f]{32}/g, (id) => queues[id] ?? agents[id] ?? id);
  const shown = ({ number, at_ms, by = "", action, prev_hash, hash, ...rest }) =>
    ({ number, at_ms, by: named(by), action, details: Object.entries(rest).map(([name, value]) => `${name}: ${named(value)}`).join(" · ") });
  const all = [];
  const rows = table([plain("number"), { name: "at_ms", text: ({ at_ms }) => when(at_ms) }, plain("by"), plain("action"), plain("details")], []);
  const draw = () => rows.show(all.filter(({ by, action, details }) => `${by} ${action} ${details}`.toLowerCase().includes(search.value.toLowerCase())));
  const search = make("input", { type: "search", placeholder: t("Search"), ariaLabel: t("Search"), oninput: draw });
  let until = await auditEnd();
  const earlier = button(t("Earlier"), () => look());
  async function look() {
    const after = Math.max(0, until - RECORDS_AT_ONCE);
    const page = (await records(after, RECORDS_AT_ONCE)).filter(({ number }) => number <= until);
    all.push(...page.reverse().map(shown));
    [until, earlier.hidden] = [after, !after || !page.length];
    draw();
  }
  await look();
  root.append(panel("", buttons(search), rows, buttons(earlier)));
}

export const audit = {
  title: t("Audit log"),
  about: t("Who changed a setting, and who looked at a conversation that was not theirs. The newest first."),
  doc: "administrators/privacy.md",
  show: showAudit,
};
