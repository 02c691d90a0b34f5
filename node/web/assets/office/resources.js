// A page for each kind of resource that the API describes: its list, a form, its versions. What a kind has beyond that is in `kinds.js`.

import { loading } from "/web/office/agents.js";
import { call, can, description, every, get, names, of, readablePolicy } from "/web/office/api.js";
import { form } from "/web/office/form.js";
import { KINDS } from "/web/office/kinds.js";
import { button, buttons, panel, plain, risky, sideBySide, table, when } from "/web/office/look.js";
import { choicesOf, versionColumns } from "/web/office/policy.js";
import { label, t } from "/web/office/words.js";
import { make } from "/web/parts.js";

const QUIET = { quiet: true };

/** The permission that changes each kind, unless it is `settings:write`. */
const WRITE_PERMISSIONS = {
  article: "content:write",
  blocklist: "blocklist:write",
  canned_response: "content:write",
  agent_status: "content:write",
  disposition: "content:write",
  retention_rule: "data:erase",
  role: "members:write",
  tag: "content:write",
  team: "members:write",
};

const canWrite = (kind) => can(WRITE_PERMISSIONS[kind] ?? "settings:write");

function canRead(kind) {
  const write = WRITE_PERMISSIONS[kind];
  if (write === "members:write") return can("members:read");
  return write === "blocklist:write" ? can(write) : can("settings:read", write ?? "settings:read");
}

async function showAll({ root, go }, kind, { columns, below }) {
  const all = await every(`/resources/${kind}`, "resources");
  root.append(panel("", canWrite(kind) ? buttons(button(t("New"), () => go({ id: "" }), "primary")) : "",
    table([plain("name", ({ name }) => go({ id: name })), ...((await columns?.()) ?? []), { name: "at_ms", text: ({ at_ms }) => when(at_ms) }, plain("by")], all)), below?.() ?? "");
}

async function choices(naming = {}) {
  const ofKind = async ([field, kind]) => [field, (await every(`/resources/${kind}`, "resources", QUIET)).map(({ name }) => [name, name])];
  const [policy, { agents }, ...resources] = await Promise.all([readablePolicy(), names(), ...Object.entries(naming).map(ofKind)]);
  return { ...choicesOf(policy, agents), ...Object.fromEntries(resources) };
}

async function showOne(view, kind, { schema, first, naming, fresh, beside, isSecret }) {
  const { root, params: { id }, go } = view;
  const pathOf = (name) => `/resources/${kind}/${encodeURIComponent(name)}`;
  const [saved, versions, known] = await Promise.all([id && get(pathOf(id)), id && every(`${pathOf(id)}/versions`, "versions", QUIET), choices(naming)]);
  const other = await beside?.(id, view);
  const name = make("input", { name: "name", value: id, required: true, maxLength: 64, readOnly: Boolean(id) });
  let edited = make("form");
  const draw = async (value) => {
    const changed = (now) => {
      view.edited();
      other?.show?.(now);
    };
    const next = await form(schema, value, changed, { first, known });
    edited.replaceWith(next);
    edited = next;
    other?.show?.(next.value);
  };
  other?.addEventListener("edit", ({ detail }) => draw(detail).then(view.edited));
  const headers = id ? { "if-match": `"${saved.version}"` } : { "if-none-match": "*" };
  const save = async () => {
    if (!name.reportValidity() || !edited.reportValidity()) return;
    await call("PUT", of(pathOf(name.value)), edited.value, { headers, shown: isSecret ? { value: "…" } : undefined });
    go({ id: other ? name.value : null }, t("Saved."));
  };
  const remove = risky(t("Remove"), t("Remove {}?", id), () => call("DELETE", of(pathOf(id)), undefined, { headers }).then(() => go({ id: null }, t("Removed."))));
  await draw(id ? saved.resource : await fresh?.());
  const main = panel("", make("label", { className: "name" }, t("Name"), name), edited,
    buttons(canWrite(kind) ? button(t("Save"), save, "primary") : "", button(t("Back"), () => go({ id: null })), id && canWrite(kind) ? remove : ""));
  root.append(sideBySide(main, other ?? ""));
  if (versions.length > 1 && !isSecret) {
    const takeBack = ({ resource }) => draw(resource).then(() => name.focus());
    root.append(panel(t("Versions: click one to put it into the form"), table(versionColumns(takeBack), versions.filter(({ resource }) => resource).reverse())));
  }
}

/** By kind. */
export async function resourcePages() {
  const { paths, components } = await description();
  const pages = Object.entries(paths).flatMap(([path, { put }]) => {
    const [, kind] = /\/resources\/(\w+)\/\{name\}$/.exec(path) ?? [];
    if (!kind || !put || !canRead(kind)) return [];
    const schema = put.requestBody.content["application/json"].schema.$ref.split("/").pop();
    const own = { title: label(kind), about: components.schemas[schema].description?.replaceAll("`", ""), doc: "administrators/canned-responses.md", schema, ...KINDS[kind] };
    const show = async (view) => {
      view.command(loading());
      if (own.above) view.root.append(await own.above());
      return (view.params.id === undefined ? showAll : showOne)(view, kind, own);
    };
    return [[kind, { ...own, means: [schema], show }]];
  });
  const rank = ([kind]) => [...Object.keys(KINDS), kind].indexOf(kind);
  return Object.fromEntries(pages.sort((a, b) => rank(a) - rank(b)));
}
