// Tests single sign-on (SSO) to the agent workspace against a real OpenID provider (`oidc-provider` from npm),
// including account linking and SCIM deprovisioning.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Chrome, end, until } from "./chrome.mjs";
import { Cluster, freePorts } from "./cluster.mjs";
import { options } from "./scene.mjs";

// Only `require` searches NODE_PATH.
const { Provider } = await import(createRequire(import.meta.url).resolve("oidc-provider"));
const folder = mkdtempSync(join(tmpdir(), "kaiwa-login-"));
const cluster = new Cluster();
let chrome, server, mia;

try {
  await cluster.start(options.kaiwa, folder);
  const base = Number(new URL(cluster.page).port);
  const [api, admin] = [`http://127.0.0.1:${base + 101}`, `http://127.0.0.1:${base + 201}`];
  const key = readFileSync(join(folder, "demo", "admin.key"), "utf8").trim();
  const ask = async (path, method = "GET", body) => {
    const headers = { authorization: `Bearer ${key}`, "content-type": "application/json" };
    const answer = await fetch(`${admin}${path}`, { method, headers, body: body && JSON.stringify(body) });
    if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
    return answer.status === 204 ? null : answer.json();
  };
  const tenant = (await ask("/v1/admin/tenants")).tenants[0].id;
  const agent = (await ask(`/v1/admin/tenants/${tenant}/agents?limit=1`)).agents[0].settings.name;

  // Three users claim the same address. Like many providers, this one omits it and the groups from the ID token.
  const email = "mia@example.org";
  const issuer = `http://127.0.0.1:${(await freePorts()) + 50}`;
  const claims = (sub) => ({ sub, email, email_verified: sub !== "unverified", groups: ["support"] });
  const provider = new Provider(issuer, {
    clients: [{ client_id: "kaiwa", client_secret: "a secret: 100 %", redirect_uris: [`${api}/v1/login/callback`] }],
    claims: { openid: ["sub"], email: ["email", "email_verified"], profile: ["groups"] },
    scopes: ["openid", "profile", "email"],
    findAccount: (_, id) => ({ accountId: id, claims: () => claims(id) }),
  });
  // Ignore the provider's own session, so that every attempt can be made as another user.
  provider.use((context, next) => {
    context.req.headers.cookie = (context.req.headers.cookie ?? "").split("; ").filter((one) => context.path !== "/auth" || !one.startsWith("_session")).join("; ");
    return next();
  });
  server = provider.listen(Number(new URL(issuer).port), "127.0.0.1");
  const login = { issuer, client_id: "kaiwa", client_secret: "a secret: 100 %", agents: ["support"], scim_token: "the company's directory knows this key" };
  await ask(`/v1/admin/tenants/${tenant}/login`, "PUT", login);
  if ((await ask(`/v1/admin/tenants/${tenant}/login`)).client_secret) throw new Error("the API exposes the client secret");

  const scim = async (path, method = "GET", body) => {
    const headers = { authorization: `Bearer ${login.scim_token}`, "content-type": "application/scim+json" };
    const answer = await fetch(`${api}/scim/v2/${tenant}/${path}`, { method, headers, body: body && JSON.stringify(body) });
    if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
    return answer.json();
  };
  const [user] = (await scim(`Users?filter=${encodeURIComponent(`userName eq "${agent}"`)}`)).Resources;
  const change = (path, value) => scim(`Users/${user.id}`, "PATCH", { Operations: [{ op: "replace", path, value }] });
  await change('emails[type eq "work"].value', email);

  chrome = await Chrome.start(options.browser);
  const start = `${api}/v1/login?workspace=${tenant}`;
  const found = (what, script) => until(what, 20000, () => mia.run(script).catch(() => false));
  const isBack = `location.origin === ${JSON.stringify(api)}`;
  const click = (text) => mia.click(`[...document.querySelectorAll("button")].find((one) => one.textContent === ${JSON.stringify(text)})`);
  const sees = (text) => found(`"${text}" is shown`, `document.body.innerText.includes(${JSON.stringify(text)})`);
  const signIn = async (subject, url = start, button) => {
    mia = await chrome.open(url);
    if (button) await click(button);
    await found("the provider shows its sign-in form", `Boolean(document.querySelector("input[name=login]"))`);
    await mia.run(`document.querySelector("input[name=login]").value = ${JSON.stringify(subject)};
      document.querySelector("input[name=password]").value = "any";
      document.querySelector("form").submit()`);
    await found("the provider asks for consent", `document.body.innerText.includes("Authorize") || ${isBack}`);
    await mia.run(`${isBack} || document.querySelector("form").submit()`);
    await found("the provider redirects back", isBack);
  };
  // The sign-in page may remove the fragment, but the navigation entry keeps it.
  const refused = (code) => found(`the sign-in fails with ${code}`, `performance.getEntriesByType("navigation")[0].name.endsWith("/sign-in#error=${code}")`);
  const sessionStatus = `fetch("/v1/session").then((answer) => answer.status)`;
  const signedIn = `location.pathname === "/workspace" && !document.querySelector("#page").hidden && document.body.innerText.includes(${JSON.stringify(agent)})`;
  const signedOut = `location.pathname === "/sign-in" || document.querySelector("#page").hidden`;

  await signIn("unverified");
  await refused("sso_email_unverified");
  if ((await mia.run(sessionStatus)) !== 401) throw new Error("an unverified address started a session");

  await signIn("mia", `${api}/sign-in?workspace=${tenant}&return_to=/workspace`, "Use single sign-on");
  await found(`${agent} is signed in to the agent workspace`, signedIn);
  if (await mia.run(`performance.getEntriesByType("navigation")[0].name.includes("token")`)) throw new Error("the URL contains a token");
  await mia.look(options.shots && join(options.shots, "login-desk"));
  const workspace = mia;

  await signIn("impostor");
  await refused("sso_already_linked");
  await mia.look(options.shots && join(options.shots, "login-refused"));
  mia = workspace;
  if ((await mia.run(sessionStatus)) !== 200) throw new Error("a failed sign-in ended the existing session");

  // The agent leaves the company, and the identity provider deactivates them through SCIM.
  if ((await change("active", false)).active) throw new Error("SCIM did not deactivate the agent");
  const { ms } = await found("the agent is signed out", signedOut);

  // An owner links and unlinks their own account.
  const invitation = await ask(`/v1/admin/tenants/${tenant}/invitations`, "POST", { email: "olga@example.org", name: "Olga", role: "owner" });
  mia = await chrome.open(`${api}/sign-in${new URL(invitation.url).hash}`);
  await mia.click(`document.querySelector("input[name=password]")`);
  await mia.type("plum tractor 47 velvet").then(() => click("Create account"));
  await found("the owner is signed in", `location.pathname === "/admin"`);
  await signIn("olga", `${api}/account`, "Link account");
  await sees("Your account is linked");
  await mia.look(options.shots && join(options.shots, "login-linked"));
  await click("Unlink account").then(() => sees("Cancel")).then(() => click("Unlink account"));
  await sees("no longer linked").then(() => sees("Link account"));

  // Reactivate the agent. Deleting the SSO configuration must then end the sessions that it created.
  await change("active", true);
  await signIn("mia");
  await found("the agent is signed in again", signedIn);
  await ask(`/v1/admin/tenants/${tenant}/login`, "DELETE");
  await found("the agent is signed out again", signedOut);
  if ((await mia.run(sessionStatus)) !== 401) throw new Error("the session outlived the SSO configuration");
  const location = (await fetch(start, { redirect: "manual" })).headers.get("location");
  if (location !== "/sign-in#error=sso_not_configured") throw new Error(`without SSO, the sign-in URL leads to ${location}`);
  console.log(`${agent} signed in with SSO and was signed out ${ms} ms after deactivation`);
} catch (error) {
  console.error(`FAILED  ${error.stack}`);
  console.error(await mia?.run("`${location.href}\n${document.body.innerText}`").catch(() => "failed to read the page"));
  process.exitCode = 1;
} finally {
  await chrome?.stop();
  server?.close();
  server?.closeAllConnections();
  if (cluster.process) await end(cluster.process, 30000);
  if (!process.exitCode) rmSync(folder, { recursive: true, force: true });
}
