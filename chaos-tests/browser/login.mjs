// Tests single sign-on (SSO) to the agent workspace against a real OpenID provider (`oidc-provider` from npm),
// including token renewal and SCIM deprovisioning.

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

  // Like many providers, this one returns groups only on request and omits them from the ID token.
  const issuer = `http://127.0.0.1:${(await freePorts()) + 50}`;
  const account = (id) => ({ accountId: id, claims: () => ({ sub: id, name: id, groups: ["support"] }) });
  const provider = new Provider(issuer, {
    clients: [{ client_id: "kaiwa", client_secret: "a secret: 100 %", redirect_uris: [`${api}/v1/login/callback`], grant_types: ["authorization_code", "refresh_token"] }],
    issueRefreshToken: () => true, // most providers issue refresh tokens
    claims: { openid: ["sub"], profile: ["name", "groups"] },
    scopes: ["openid", "profile", "email"],
    findAccount: (_, id) => account(id),
  });
  server = provider.listen(Number(new URL(issuer).port), "127.0.0.1");
  const login = { issuer, client_id: "kaiwa", client_secret: "a secret: 100 %", agent_claim: "name", agents: ["support"], scim_token: "the company's directory knows this key" };
  await ask(`/v1/admin/tenants/${tenant}/login`, "PUT", login);
  if ((await ask(`/v1/admin/tenants/${tenant}/login`)).client_secret) throw new Error("the API exposes the client secret");

  chrome = await Chrome.start(options.browser);
  mia = await chrome.open(`${api}/v1/login?tenant=${tenant}`);
  const found = (what, script) => until(what, 20000, () => mia.run(script).catch(() => false));
  await found("the provider shows its sign-in form", `Boolean(document.querySelector("input[name=login]"))`);
  await mia.run(`document.querySelector("input[name=login]").value = ${JSON.stringify(agent)};
    document.querySelector("input[name=password]").value = "any";
    document.querySelector("form").submit()`);
  await found("the provider asks for consent", `document.body.innerText.includes("Authorize") || location.pathname === "/workspace"`);
  await mia.run(`document.querySelector("form:not(#login)")?.submit()`);
  await found(`${agent} is signed in to the agent workspace`, `location.pathname === "/workspace" && !document.querySelector("#page").hidden
    && document.body.innerText.includes(${JSON.stringify(agent)})`);
  if ((await mia.run("location.href")).includes("token")) throw new Error("the token remains in the URL");
  await mia.look(options.shots && join(options.shots, "login-desk"));

  // Renew the token twice, as the agent workspace does before expiry. Every token must be valid for 15 minutes.
  const tokens = await mia.run(`(async () => {
    const next = () => fetch("/v1/login/renew", { method: "POST" }).then((answer) => answer.json());
    return [sessionStorage.getItem("kaiwa:/workspace:token"), await next(), await next()].map((one) => one.token ?? JSON.parse(one).token);
  })()`);
  const lives = tokens.map((token) => JSON.parse(atob(token.split(".")[1]))).map(({ exp, nbf, sub }) => `${sub} ${exp - nbf}`);
  if (lives.some((life) => life !== `${agent} 900`)) throw new Error(`expected tokens for ${agent} that are valid for 900 s, got: ${lives}`);

  // The agent leaves the company, and the identity provider deactivates them through SCIM.
  const scim = async (path, method = "GET", body) => {
    const headers = { authorization: `Bearer ${login.scim_token}`, "content-type": "application/scim+json" };
    const answer = await fetch(`${api}/scim/v2/${tenant}/${path}`, { method, headers, body: body && JSON.stringify(body) });
    if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
    return answer.json();
  };
  const [user] = (await scim(`Users?filter=${encodeURIComponent(`userName eq "${agent}"`)}`)).Resources;
  const active = (value) => scim(`Users/${user.id}`, "PATCH", { Operations: [{ op: "replace", path: "active", value }] });
  const signedOut = `document.querySelector("#page").hidden && document.querySelector("#login-error").textContent !== ""`;
  if ((await active(false)).active) throw new Error("SCIM did not deactivate the agent");
  const { ms } = await found("the agent is signed out", signedOut);

  // Reactivate the agent. Deleting the SSO configuration must then end the sessions that it created.
  await active(true);
  await mia.run(`document.querySelector("#login-company a").click()`);
  await found("the agent is signed in again without a password prompt", `location.pathname === "/workspace" && !document.querySelector("#page").hidden`);
  await ask(`/v1/admin/tenants/${tenant}/login`, "DELETE");
  await found("the agent is signed out again", signedOut);
  const stranger = await chrome.open(`${api}/v1/login?tenant=${tenant}`);
  await until("the page reports that SSO is not configured", 10000, () => stranger.run(`document.querySelector("#login-error")?.textContent.includes("single sign-on is not configured")`));
  await stranger.look(options.shots && join(options.shots, "login-refused"));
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
