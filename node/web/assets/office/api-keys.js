// The workspace's API keys: creation, rotation and revocation.

import { call, can, description, every, get, of } from "/web/office/api.js";
import { button, buttons, copyable, DAY_MS, panel, plain, popup, quiet, select, table, when } from "/web/office/look.js";
import { t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

async function showSecret(go, { api_key: { name }, secret }) {
  await go({}, t("Saved."));
  popup(name, quiet(t("Copy the key now. It is never shown again.")), copyable(secret));
}

function checkboxes(legend, name, values) {
  const checkbox = (value) => make("label", {}, make("input", { type: "checkbox", name, value }), value);
  return make("fieldset", { className: "choices" }, element("legend", "", legend), ...values.map(checkbox));
}

async function create(go) {
  const [{ components }, teams] = await Promise.all([description(), can("members:read") ? every("/resources/team", "resources", { quiet: true }) : []]);
  const limitingTeams = teams.filter(({ resource }) => resource.queues).map(({ name }) => name);
  const lifetimes = [...[30, 90, 365].map((days) => [days, t("In {} days", days)]), ["", t("Never")]];
  const name = make("input", { name: "name", required: true, maxLength: 64, autocomplete: "off" });
  const form = make("form", { className: "stack", onsubmit: (event) => event.preventDefault() },
    make("label", {}, t("Name"), name),
    checkboxes(t("Scopes"), "scopes", components.schemas.Permission.enum.filter((scope) => can(scope))),
    limitingTeams.length ? checkboxes(t("Limit to teams (optional)"), "teams", limitingTeams) : "",
    make("label", {}, t("Expires"), select("days", lifetimes, 90, () => {})));
  const submit = async () => {
    if (!form.reportValidity()) return;
    const values = new FormData(form);
    if (!values.has("scopes")) throw new Error(t("Select at least one scope."));
    const expires_at_ms = values.get("days") ? Date.now() + values.get("days") * DAY_MS : null;
    await showSecret(go, await call("POST", of("/api-keys"), { name: name.value, scopes: values.getAll("scopes"), teams: values.getAll("teams"), expires_at_ms }));
  };
  form.append(buttons(Object.assign(button(t("Create key"), submit, "primary"), { type: "submit" })));
  popup(t("New API key"), form);
  name.focus();
}

function rotate(go, { id, name }) {
  const grace = select("grace", [[0, t("Immediately")], [3600, t("In 1 hour")], [86400, t("In 1 day")], [604800, t("In {} days", 7)]], 3600, () => {});
  const submit = async () => showSecret(go, await call("POST", of(`/api-keys/${id}/rotate`), { grace_period_s: Number(grace.value) }));
  popup(t("Rotate {}?", name), make("label", {}, t("The current key stops working"), grace), buttons(button(t("Rotate"), submit, "primary")));
}

function revoke(go, { id, name }) {
  popup(t("Revoke {}?", name), quiet(t("This key, and all keys that were created with it, stop working immediately.")),
    buttons(button(t("Revoke"), () => call("DELETE", of(`/api-keys/${id}`)).then(() => go({}, t("Revoked."))), "primary")));
}

async function show({ root, go }) {
  const { api_keys: keys } = await get("/api-keys");
  const hasExpired = ({ expires_at_ms }) => expires_at_ms != null && expires_at_ms <= Date.now();
  const time = (name, title) => ({ name, title, text: (key) => (key[name] ? when(key[name]) : t("Never")) });
  const columns = [
    plain("name"),
    { name: "last_four", title: t("Key"), text: ({ last_four }) => `…${last_four}` },
    { name: "scopes", text: ({ scopes, teams }) => scopes.join(", ") + (teams.length ? ` (${teams.join(", ")})` : "") },
    time("last_used_at_ms", t("Last used")),
    { ...time("expires_at_ms", t("Expires")), mark: (key) => hasExpired(key) && "late" },
    { name: "rotate", isAction: true, text: (key) => (hasExpired(key) ? "" : t("Rotate")), open: (key) => rotate(go, key) },
    { name: "revoke", isAction: true, text: () => t("Revoke"), open: (key) => revoke(go, key) },
  ];
  root.append(panel("", buttons(button(t("New API key"), () => create(go), "primary")), table(columns, keys)));
}

export const apiKeys = {
  title: t("API keys"),
  about: t("Your own programs call the API with these keys. A key can do only what its scopes allow."),
  doc: "administrators/api-keys.md",
  show,
};
