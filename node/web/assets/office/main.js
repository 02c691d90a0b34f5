// The office: which pages there are for whom, and what is around each. The address says what is shown, so that it can be kept and passed on.
//
// A page is { title, about, doc, means?, show(view) }; `means`: the schemas that explain it. A view is
// { root, params, signal, go(params, done?), command(text), edited(), tenantMade() }.

import { agents } from "/web/office/agents.js";
import { byName, call, can, description, isAdmin, isOperator, session } from "/web/office/api.js";
import { apiKeys } from "/web/office/api-keys.js";
import { board } from "/web/office/board.js";
import { compare } from "/web/office/compare.js";
import { day } from "/web/office/day.js";
import { resourcePages } from "/web/office/resources.js";
import { feedback } from "/web/office/feedback.js";
import { guide } from "/web/office/guide.js";
import { invitations } from "/web/office/invitations.js";
import { button, buttons, copyable, popup, quiet, select, trouble } from "/web/office/look.js";
import { draft, hours, policy, queues, review, rules, skills } from "/web/office/policy.js";
import { reports } from "/web/office/reports.js";
import { audit, keys, roles } from "/web/office/security.js";
import { label, language, t } from "/web/office/words.js";
import { $, ask, credentials } from "/web/page.js";
import { element, make } from "/web/parts.js";
import { authenticate, canOpen, credential, signOut, verify, withCredential } from "/web/session.js";

const CALLS_KEPT = 12;
const BODY_SHOWN_MAX = 4000;

let groups = []; // [title, pages by name]
let tenants = [];
let current = { name: null, over: new AbortController() };
let calls = new Set(); // of this page, as commands
let isEdited = false; // a form that is saved by itself

const [nav, main] = [make("nav"), make("main")];
const menu = button(t("Menu"), () => (menu.ariaExpanded = String(menu.ariaExpanded !== "true")), "menu");
const done = make("p", { id: "done", role: "status" });
const unsaved = make("div", { id: "unsaved", className: "buttons", hidden: true }, element("strong", "", t("The policy has changes that are not saved.")),
  button(t("Discard"), () => {
    draft.discard();
    go({ id: null });
  }));
draft.changed = () => (unsaved.hidden = !draft.isChanged());

const paramsOf = (search) => Object.fromEntries(new URLSearchParams(search));

/** `said`: what has been done. */
function go(changes, said, from = paramsOf(location.search)) {
  if (isEdited && !said && !confirm(t("Leave without saving?"))) return undefined;
  const params = Object.entries({ ...from, ...(isOperator ? { tenant: session.tenant } : {}), ...changes }).filter(([, value]) => value != null);
  const search = `?${new URLSearchParams(params)}`;
  if (search !== location.search) history.pushState(null, "", search);
  return show(said);
}

function asCommand(method, path, body) {
  const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;
  const json = JSON.stringify(body);
  const sent = json ? ` \\\n  --json ${json.length > BODY_SHOWN_MAX ? "@body.json" : quoted(json)}` : "";
  return `curl ${method === "GET" ? "" : `-X ${method} `}-H "Authorization: Bearer $${isOperator ? "KAIWA_ADMIN_KEY" : "TOKEN"}" ${quoted(session.nodes[0] + path)}${sent}`;
}

function sameByCommand(command) {
  popup(t("By command or API"),
    ...(command && (isOperator || !isAdmin) ? [element("h3", "", t("In a terminal, with a key of the admin API")), copyable(command)] : []),
    element("h3", "", t("What this page has called, the last first")), ...[...calls].reverse().map(copyable),
    make("a", { href: "/openapi.json", target: "_blank" }, t("The description of the API")));
}

/** From the API's description, which has each formula: of the metrics that are on the page, or of all fields. */
async function meaning({ title, about, doc, means = [] }) {
  const { schemas } = (await description()).components;
  const all = Object.entries(Object.assign({}, ...means.map((name) => schemas[name].properties))).filter(([, one]) => one.description);
  const shown = new Set([...main.querySelectorAll("dd[data-metric], .number[data-metric]")].map(({ dataset }) => dataset.metric));
  if (shown.has("service_level")) ["answered", "answered_within", "abandoned_within"].forEach((name) => shown.add(name));
  const here = all.filter(([name]) => shown.has(name));
  popup(title, element("p", "", about),
    make("dl", { className: "meanings" }, ...(here.length ? here : all).flatMap(([name, one]) => [element("dt", "", label(name)), make("dd", { lang: "en" }, one.description.replaceAll("`", ""))])),
    quiet(t("More is in {}.", `docs/${doc}`)));
}

function showNav() {
  const link = ([name, { title }]) => make("a", { href: `?page=${name}`, ariaCurrent: name === current.name ? "page" : null }, title);
  const other = (tenant) => (!draft.isChanged() || confirm(t("Leave without saving?"))) && go({ page: current.name, tenant }, undefined, {});
  const whose = select("tenant", tenants.map(({ id, name }) => [id, name]), session.tenant, (tenant) => other(tenant) || showNav());
  const forgetKey = () => {
    sessionStorage.clear();
    location.reload();
  };
  const leave = isOperator ? forgetKey : () => signOut().catch(() => Promise.reject(new Error(t("You are still signed in, because the server did not respond. Try again."))));
  nav.replaceChildren(
    tenants.length ? Object.assign(whose, { ariaLabel: t("Tenant") }) : "",
    ...(session.tenant ? groups : []).flatMap(([title, pages]) => [element("h2", "", title), ...Object.entries(pages).map(link)]),
    make("hr"), ...(isOperator ? [link(["guide", guide])] : otherApplications()), button(t("Sign out"), leave, "link"));
}

function otherApplications() {
  const applications = [["/inbox", t("Inbox")], ["/admin", t("Administration")]].filter(([path]) => path !== location.pathname && canOpen(path));
  const link = ([href, title]) => withCredential(make("a", { href }, title));
  return credential.isEmbedded ? applications.filter(([path]) => path !== "/admin").map(link) : [...applications, ["/account", t("Account")]].map(link);
}

async function findTenants() {
  ({ tenants } = await call("GET", "/v1/admin/tenants", undefined, { quiet: true }));
  tenants.sort(byName);
}

async function show(said = "") {
  const params = paramsOf(location.search);
  if (isOperator) {
    const tenant = (tenants.find(({ id }) => id === params.tenant) ?? tenants[0])?.id;
    if (tenant !== session.tenant) draft.discard();
    session.tenant = tenant;
  }
  const pages = Object.assign(isOperator ? { guide } : {}, ...groups.map(([, some]) => some));
  const name = !session.tenant ? "guide" : Object.hasOwn(pages, params.page) ? params.page : Object.keys(groups[0][1])[0];
  const [page, isAnother] = [pages[name], name !== current.name];
  current.over.abort();
  current = { name, over: new AbortController() };
  const { signal } = current.over;
  if (isAnother) calls = new Set();
  for (const open of document.querySelectorAll("dialog")) open.close();
  [isEdited, menu.ariaExpanded, main.inert, done.textContent] = [false, "false", true, ""];
  showNav();

  let command;
  const root = make("div", { className: "stack" });
  const tenantMade = () => {
    draft.discard();
    return findTenants().then(showNav);
  };
  const view = { root, params, signal, go, tenantMade, command: (text) => (command = text), edited: () => (isEdited = true) };
  await page.show(view).catch((error) => root.append(trouble(error), buttons(button(t("Try again"), () => show()))));
  if (signal.aborted) return;
  const title = make("h1", { tabIndex: -1 }, page.title);
  const help = buttons(button(t("What it means"), () => meaning(page), "link"), button(t("By command or API"), () => sameByCommand(command), "link"));
  main.replaceChildren(make("header", {}, title, help, quiet(page.about)), root);
  document.documentElement.classList.toggle("wall", name === "board" && Boolean(params.wall));
  [document.title, main.inert, done.textContent] = [`${page.title} · kaiwa`, false, said];
  title.focus({ preventScroll: !isAnother });
  setTimeout(() => signal.aborted || (done.textContent = ""), 8000);
}

function refused({ status, detail }) {
  if (!isOperator) return verify();
  if (status === 403) return undefined;
  current.over.abort();
  for (const open of document.querySelectorAll("dialog")) open.close();
  return ask(detail, begin);
}

/** Returns the groups of pages that the user's permissions allow. */
async function allowedGroups() {
  const given = (isAllowed, pages) => (isAllowed ? pages : {});
  const all = [[t("Supervise"), given(can("reports:read"), { board, reports, day, feedback, ...given(can("settings:read"), { compare }) })]];
  if (isAdmin) {
    const { role, team, ...platform } = await resourcePages();
    all.push(
      [t("People"), { ...given(can("members:read"), { agents }), ...given(can("members:write"), { invitations }), ...given(role, { role }), ...given(team, { team }) }],
      [t("Routing"), given(can("settings:read"), { queues, skills, rules, hours, policy })],
      [t("Platform"), platform],
      [t("Security"), { ...given(can("security:write"), { "api-keys": apiKeys, keys }), ...given(can("members:read", "security:write"), { roles }), ...given(can("audit:read"), { audit }) }]);
  }
  return all.filter(([, pages]) => Object.keys(pages).length);
}

const showTrouble = (error) => Object.assign($("page"), { hidden: false }).replaceChildren(trouble(error));

async function begin({ token }) {
  const called = (...call) => {
    const command = asCommand(...call);
    calls.delete(command);
    calls = new Set([...calls, command].slice(-CALLS_KEPT));
  };
  Object.assign(session, { token, refused, called });
  try {
    if (isOperator) await findTenants();
    groups = await allowedGroups();
  } catch (error) {
    if (isOperator && error.status < 500) return refused({ detail: error.message });
    // A screen on a wall has nobody to reload it.
    showTrouble(error);
    return setTimeout(() => begin(session), 2000);
  }
  if (isAdmin && can("settings:write")) unsaved.firstChild.after(button(t("Review and save"), () => review(() => go({}, t("Saved."))), "primary"));
  $("page").replaceChildren(make("aside", {}, element("strong", "", "kaiwa"), menu, nav), main, unsaved, done);
  $("page").hidden = false;
  addEventListener("popstate", () => show());
  return show();
}

addEventListener("click", (event) => {
  const to = event.target.closest?.("a[href^='?']");
  if (!to || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  go(paramsOf(to.search), undefined, {});
});
addEventListener("beforeunload", (event) => isAdmin && (isEdited || draft.isChanged()) && event.preventDefault());

document.documentElement.lang = language;
if (isOperator) {
  $("login-what").textContent = t("A key of the admin API");
  $("login-go").textContent = t("Sign in");
  credentials(begin);
} else {
  credential.onToken = (token) => (session.token = token);
  authenticate({ onFailure: () => showTrouble(new Error(t("No server answers."))) }).then(({ token, person }) => {
    session.tenant = person.tenant;
    return begin({ token });
  });
}
