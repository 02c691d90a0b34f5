// Tests built-in accounts, from the first-run link to sign-out. Email goes through a real Postfix server, and passkeys
// use Chromium's virtual authenticator.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { Chrome } from "./chrome.mjs";
import { startPostfix } from "./postfix.mjs";
import { options, play, rest, shot } from "./scene.mjs";

const OLGA = { email: "olga@staff.test", password: "plum tractor 47 velvet" };
const MIA = { email: "mia@staff.test", password: "quiet harbor 81 lantern" };
const NEW_EMAIL = "mia.berg@staff.test";
const NEW_PASSWORD = "amber glacier 29 trumpet";

/** Computes the TOTP code (RFC 6238) for `offset` time steps from now. */
function totp(secret, offset) {
  const bits = [...secret.replaceAll(" ", "")].map((letter) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(letter).toString(2).padStart(5, "0")).join("");
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30000) + offset));
  const digest = createHmac("sha1", Buffer.from(bits.match(/.{8}/g).map((byte) => parseInt(byte, 2)))).update(counter).digest();
  return String((digest.readUInt32BE(digest.at(-1) & 15) & 0x7fffffff) % 1e6).padStart(6, "0");
}

const isAt = (tab, path) => tab.has(`the tab shows ${path}`, `location.pathname === "${path}" && ${tab.$("#page h1")}.innerText`);

async function visit(tab, url) {
  await tab.run(`window.isOld = true; location.assign(${JSON.stringify(url)})`);
  await tab.has(`${url} has loaded`, "!window.isOld");
}

/** Fills in the fields of the visible form by name, and submits it. */
async function submit(tab, values) {
  for (const [name, value] of Object.entries(values)) await tab.replaces(`input[name=${name}]`, value);
  await tab.hits("form .primary");
}

const signOut = (tab) => tab.hits("button", "Sign out").then(() => tab.sees("You have signed out"));

await play("accounts", async (scene) => {
  const { cluster } = scene;
  const mail = await startPostfix(scene);
  await cluster.startAlone(options.kaiwa, scene.folder, { KAIWA_MAIL__SMTP_URL: mail.url, KAIWA_MAIL__FROM: "kaiwa <no-reply@kaiwa.test>" });
  const { origin } = new URL(cluster.setupLink);

  // The first-run link creates the owner's account, once.
  const tab = await scene.open(cluster.setupLink);
  await tab.sees("Set up your workspace");
  assert.equal(await tab.run("location.hash"), "", "the token must not stay in the address bar");
  await tab.look(shot("accounts-setup"));
  await submit(tab, { workspace: "Mugs", name: "Olga", email: OLGA.email, password: "password1234" });
  await tab.sees("too easy to guess");
  await submit(tab, { password: OLGA.password });
  await isAt(tab, "/admin");
  const { tenant } = await tab.run(`fetch("/v1/session").then((response) => response.json())`);
  assert.doesNotMatch(await tab.reads("nav"), /Set up/, "the setup wizard is for the operator");
  await visit(tab, cluster.setupLink);
  await tab.sees("no longer valid");
  await tab.look(shot("accounts-used-link"));

  // An API key is shown once, and works until it is rotated or revoked.
  await visit(tab, `${origin}/admin?page=api-keys`);
  await tab.hits("main button", "New API key");
  await tab.fills("dialog [name=name]", "reports").then(() => tab.hits("dialog [value='reports:read']"));
  await tab.look(shot("accounts-new-api-key"));
  await tab.hits("dialog .primary");
  const useKey = (key) => rest(`${cluster.api}/v1/reports/live`, key);
  const readSecret = () => tab.reads("dialog pre").finally(() => tab.press("Escape"));
  const first = await readSecret();
  await useKey(first);
  await tab.look(shot("accounts-api-keys"));
  await tab.hits("tbody button", "Rotate").then(() => tab.chooses("dialog select", "Immediately")).then(() => tab.hits("dialog .primary"));
  const second = await readSecret();
  await useKey(second);
  await assert.rejects(useKey(first), /api_key_invalid/);
  await tab.hits("tbody button", "Revoke").then(() => tab.hits("dialog .primary")).then(() => tab.sees("Revoked", "#done"));
  await assert.rejects(useKey(second), /api_key_invalid/);

  // An invitation arrives by email.
  await tab.hits("nav a", "Invitations").then(() => tab.hits("main button", "Invite a person"));
  await submit(tab, { email: MIA.email, name: "Mia" });
  await tab.sees("sent by email", "dialog");
  await tab.look(shot("accounts-invitation-link"));
  const invitation = await mail.receive(MIA.email, /http\S+#invitation=\S+/);
  assert.equal(invitation, await readSecret());
  await tab.sees(MIA.email, "tbody");
  await tab.look(shot("accounts-invitations"));
  await signOut(tab);
  await visit(tab, `${origin}/console`).then(() => isAt(tab, "/sign-in"));
  await visit(tab, invitation);
  await tab.sees("Join Mugs");
  await tab.look(shot("accounts-invitation"));
  await submit(tab, { password: MIA.password });
  await tab.sees("Mia", "#title");
  await visit(tab, `${origin}/admin`).then(() => isAt(tab, "/workspace"));
  await signOut(tab);

  // Sign in with a password. `return_to` cannot lead to another site.
  await visit(tab, `${origin}/sign-in?return_to=//example.net/account`);
  await tab.sees("Forgot your password?");
  assert.equal(await tab.run(`${tab.$("[name=workspace]")}`), null, "a single workspace needs no name");
  assert.doesNotMatch(await tab.reads("#page"), /single sign-on/, "no workspace has single sign-on");
  await tab.look(shot("accounts-sign-in"));
  await submit(tab, { ...MIA, password: OLGA.password });
  await tab.sees("incorrect");
  await tab.look(shot("accounts-sign-in-failed"));
  await submit(tab, { password: MIA.password });
  await isAt(tab, "/workspace");

  // Enable TOTP, and sign in with a code and with a recovery code.
  await visit(tab, `${origin}/account`);
  await tab.hits("#two-factor button", "Set up");
  const secret = await tab.reads("#two-factor code");
  await tab.has("the QR code is shown", `${tab.$(".qr")}.naturalWidth`);
  await tab.look(shot("accounts-totp"));
  await submit(tab, { code: totp(secret, 0) });
  const recoveryCodes = (await tab.reads(".codes")).split("\n");
  await tab.look(shot("accounts-recovery-codes"));
  await tab.hits("button", "I have saved them").then(() => tab.sees("Recovery codes left: 10"));
  await signOut(tab);
  await visit(tab, `${origin}/account`);
  await submit(tab, MIA);
  await tab.sees("authenticator app");
  await tab.look(shot("accounts-second-factor"));
  await submit(tab, { code: totp(secret, 1) }); // the current code was used up by the setup
  await isAt(tab, "/account");
  const recover = (code) => tab.hits("button", "Use a recovery code").then(() => submit(tab, { code }));
  await signOut(tab).then(() => submit(tab, MIA)).then(() => recover(recoveryCodes[0])).then(() => isAt(tab, "/workspace"));
  await signOut(tab).then(() => submit(tab, MIA)).then(() => recover(recoveryCodes[0])).then(() => tab.sees("already used"));
  await tab.look(shot("accounts-recovery-code"));
  await submit(tab, { code: recoveryCodes[1] }).then(() => isAt(tab, "/workspace"));

  // Chromium removes the virtual authenticator when any debugger session of the tab detaches.
  await tab.hold(async (ask) => {
    await ask("WebAuthn.enable");
    await ask("WebAuthn.addVirtualAuthenticator", { options: { protocol: "ctap2", transport: "internal", hasResidentKey: true, hasUserVerification: true, isUserVerified: true } });
    await visit(tab, `${origin}/account`);
    await tab.hits("button", "Add a passkey").then(() => submit(tab, { name: "Laptop" })).then(() => tab.sees("The passkey was added"));
    await tab.look(shot("accounts-account"));
    await signOut(tab);
    await tab.hits("button", "Sign in with a passkey").then(() => isAt(tab, "/workspace"));
  });

  // Reset the password by email. The second factor is still required.
  await signOut(tab);
  await tab.hits("button", "Forgot your password?");
  await tab.look(shot("accounts-forgot"));
  await submit(tab, { email: MIA.email }).then(() => tab.sees("Check your email"));
  await tab.look(shot("accounts-check-email"));
  await visit(tab, await mail.receive(MIA.email, /http\S+#reset=\S+/));
  await tab.sees("Choose a new password");
  await tab.look(shot("accounts-reset"));
  await submit(tab, { password: NEW_PASSWORD }).then(() => recover(recoveryCodes[2])).then(() => tab.sees("Mia", "#title"));

  // An outage of the token route delays a page, and does not sign anyone out.
  await tab.hold(async (ask) => {
    await ask("Network.enable");
    await ask("Network.setBlockedURLs", { urls: ["*/v1/session/token"] });
    await visit(tab, `${origin}/workspace?again`);
    await tab.has("the page reports the outage", `!${tab.$("#offline")}.hidden`);
    await ask("Network.setBlockedURLs", { urls: [] });
    await tab.sees("Mia", "#title");
  });

  // Signing out clears the other tab. The server closes even a socket whose page ignores the sign-out.
  const other = await scene.open(`${origin}/workspace`);
  await other.sees("Mia", "#title");
  const token = await other.run(`import("/web/session.js").then(({ credential }) => credential.token)`);
  const bystander = await scene.open(`${origin}/`);
  await bystander.sees("kaiwa", "h1");
  await bystander.run(`{
    const socket = new WebSocket("${origin.replace("http", "ws")}/v1/ws", ["kaiwa.v1"]);
    socket.onopen = () => socket.send(JSON.stringify({ v: 1, id: 0, type: "hello", token: "${token}", instance: 1 }));
    socket.onmessage = ({ data }) => (window.isWelcomed ||= JSON.parse(data).type === "welcome");
    socket.onclose = ({ reason }) => (window.closeReason = reason);
  }`);
  await bystander.has("the socket is welcomed", "window.isWelcomed");
  await signOut(tab);
  await bystander.has("the server has closed the socket", `window.closeReason === "access_ended"`);
  await isAt(other, "/sign-in");
  for (const one of [tab, other]) assert.deepEqual(await one.run("Object.keys(sessionStorage)"), []);

  // A session that an administrator ends returns to the sign-in page.
  await submit(tab, { ...MIA, password: NEW_PASSWORD }).then(() => recover(recoveryCodes[3])).then(() => tab.sees("Mia", "#title"));
  const { agent } = await tab.run(`fetch("/v1/session").then((response) => response.json())`);
  await rest(`${cluster.admin.url}/v1/admin/tenants/${tenant}/agents/${agent}/sessions`, cluster.admin.key, undefined, "DELETE");
  await tab.sees("Your session has ended");

  await scene.chrome.stop();
  scene.chrome = await Chrome.start(options.browser, ["--accept-lang=ja"]);
  const japanese = await scene.open(`${origin}/account`);
  await japanese.sees("パスワードをお忘れの場合");
  await japanese.look(shot("accounts-sign-in-japanese"));
  await submit(japanese, OLGA).then(() => japanese.sees("このデバイス"));
  await japanese.look(shot("accounts-account-japanese"));

  // An administrator changes a person's address.
  await visit(japanese, `${origin}/admin?page=agents&id=${agent}`);
  await japanese.sees(MIA.email, "main dl");
  assert.match(await japanese.reads("main dl"), /パスワード · 認証アプリ · パスキー：1/);
  assert.match(await japanese.reads("main"), /2段階認証をリセット/);
  assert.doesNotMatch(await japanese.reads("main"), /連携を解除/, "the account has no single sign-on link");
  await japanese.hits("main button", "メールアドレスを変更");
  await japanese.look(shot("accounts-change-email-japanese"));
  await submit(japanese, { email: NEW_EMAIL }).then(() => japanese.has("the address is saved", `${japanese.$("#done")}.innerText`));
  await japanese.run(`${japanese.$("main .panel:last-child")}.scrollIntoView()`);
  await japanese.look(shot("accounts-agent-japanese"));
  for (const [page, name] of [["api-keys", "new-api-key"], ["invitations", "invite"]]) {
    await visit(japanese, `${origin}/admin?page=${page}`);
    await japanese.hits("main .primary").then(() => japanese.reads("dialog"));
    await japanese.look(shot(`accounts-${name}-japanese`));
  }
  await japanese.press("Escape").then(() => japanese.hits("nav button", "ログアウト")).then(() => isAt(japanese, "/sign-in"));
  await submit(japanese, { email: NEW_EMAIL, password: NEW_PASSWORD }).then(() => japanese.sees("認証アプリ"));
}, { demo: false });
