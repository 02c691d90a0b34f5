import { checkScreen, expect, test } from "./support";
import { linkIn, press, sessionStatus, signOut, submit, totp, userMenu } from "./support/auth";

const NEW_PASSWORD = "amber glacier 29 trumpet";

// The form asks for the workspace only if the cluster has several, and sign-in attempts are limited per cluster.
test.use({ nodes: 1 });

test("task 9: sign in on another computer, and stay signed in after closing the browser", async ({
  workspace,
  mia,
  newPage,
}) => {
  const account = await workspace.createAccount(mia);
  const page = await newPage({ baseURL: workspace.url });
  await page.goto("/sign-in?return_to=//example.net/account");
  await expect(page.getByLabel("Email")).toBeFocused();
  await expect(page.getByLabel("Workspace")).toBeHidden();
  await expect(page.getByText("single sign-on")).toBeHidden();
  await submit(page, { ...account, password: "not her password" });
  await expect(page.getByText("The email or password is incorrect")).toBeVisible();
  await checkScreen(page, "sign-in-failed");
  await submit(page, account);
  await expect(page).toHaveURL("/inbox/mine");

  const cookies = (await page.context().cookies()).filter(({ expires }) => expires > Date.now() / 1000 + 86_400);
  const tomorrow = await newPage({ baseURL: workspace.url, storageState: { cookies, origins: [] } });
  await tomorrow.goto("/");
  await expect(userMenu(tomorrow)).toBeVisible();
  await tomorrow.close();

  const laptop = await newPage({ baseURL: workspace.url });
  await laptop.goto("/account");
  await submit(laptop, account);
  await expect(laptop).toHaveURL("/account");
  await laptop.getByRole("button", { name: /^Revoke: Chrome/ }).click();
  await expect(page.getByText("Your session has ended")).toBeVisible();

  await workspace.admin.delete(`/agents/${await mia.id()}/sessions`);
  await expect(laptop.getByText("Your session has ended")).toBeVisible();
});

test("task 10: reset a forgotten password, and change it", async ({ cluster, workspace, mia, page }) => {
  const account = await workspace.createAccount(mia);
  await page.goto(`${workspace.url}/sign-in`);
  await page.getByLabel("Email").fill(account.email);
  await press(page, "Forgot your password?");
  await press(page, "Send link");
  await expect(page.getByRole("heading", { name: "Check your email" })).toBeFocused();
  const link = linkIn(await cluster.mailbox.receive(account.email, "#reset="));
  await page.goto(link);
  await expect(page.getByLabel("New password")).toBeFocused();
  await checkScreen(page, "reset");
  await submit(page, { password: NEW_PASSWORD });

  await userMenu(page).click();
  await page.getByRole("menuitem", { name: "Account" }).click();
  await press(page, "Change password");
  await submit(page, { current_password: account.password, password: "plum tractor 47 velvet" });
  await expect(page.getByText("Your current password is incorrect")).toBeVisible();
  await expect(page.getByLabel("Current password")).toBeFocused();
  await submit(page, { current_password: NEW_PASSWORD });
  await expect(page.getByText("Your password has changed")).toBeVisible();

  await page.goto(link);
  await submit(page, { password: NEW_PASSWORD });
  await expect(page.getByRole("heading", { name: "This link is no longer valid" })).toBeVisible();
});

test("B7: signing out ends the session in every tab and on the server", { tag: "@smoke" }, async ({ mia, open }) => {
  const page = await open(mia, "/inbox/mine", { account: true });
  const other = await page.context().newPage();
  const issued = other.waitForResponse("**/v1/session/token");
  await other.goto("/inbox/mine");
  const { token } = await (await issued).json();
  await expect(userMenu(other)).toBeVisible();

  // The server also closes a socket whose page ignores the sign-out.
  const bystander = await page.context().newPage();
  await bystander.goto("/sign-in?reason=signed_out");
  const socket = await bystander.evaluateHandle((token) => {
    const state = { isWelcomed: false, closeReason: "" };
    const socket = new WebSocket(`ws://${location.host}/v1/ws`, ["kaiwa.v1"]);
    socket.onopen = () => socket.send(JSON.stringify({ v: 1, id: 0, type: "hello", token, instance: 1 }));
    socket.onmessage = ({ data }) => {
      state.isWelcomed ||= JSON.parse(data).type === "welcome";
    };
    socket.onclose = ({ reason }) => {
      state.closeReason = reason;
    };
    return state;
  }, token);
  await expect.poll(() => socket.jsonValue()).toEqual({ isWelcomed: true, closeReason: "" });

  await signOut(page);
  await expect.poll(() => socket.jsonValue()).toMatchObject({ closeReason: "access_ended" });
  await expect(other.getByRole("heading", { name: "Sign in" })).toBeVisible();
  for (const tab of [page, other]) expect(await tab.evaluate(() => Object.keys(sessionStorage))).toEqual([]);
  expect(await sessionStatus(page)).toBe(401);
  await page.goto("/inbox/mine");
  await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
});

test("B7: signing out forgets the token of a link", async ({ mia, open }) => {
  const page = await open(mia, "/sign-in");
  await signOut(page);
  await page.goto("/inbox/mine");
  await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
  await page.goto("/inbox/mine#token=expired");
  await expect(page.getByText("Your link has expired")).toBeVisible();
});

test("two-factor authentication guards sign-in and password reset", async ({ cluster, workspace, mia, page }) => {
  const account = await workspace.createAccount(mia);
  const dialog = page.getByRole("dialog");
  await page.goto(`${workspace.url}/account`);
  await submit(page, account);
  // The server asks for the password only once the sign-in is no longer recent.
  await page.route("**/v1/me/totp", (route) => route.fulfill({ status: 403, json: { code: "password_required" } }), {
    times: 1,
  });
  await press(page, "Set up");
  await submit(page, { current_password: account.password });
  const secret = await dialog.locator("code").innerText();
  await expect(dialog.getByAltText("QR code")).not.toHaveJSProperty("naturalWidth", 0);
  await checkScreen(page, "totp");
  await submit(page, { code: totp(secret, 0) });
  await expect(dialog.getByRole("listitem")).toHaveCount(10);
  const codes = await dialog.getByRole("listitem").allInnerTexts();
  await checkScreen(page, "recovery-codes");
  await Promise.all([page.waitForEvent("download"), dialog.getByRole("link", { name: "Download" }).click()]);
  await press(page, "I have saved them");
  await expect(page.getByText("10 recovery codes left")).toBeVisible();

  await signOut(page);
  await submit(page, account);
  // The setup used up the current code.
  await submit(page, { code: totp(secret, 1) });
  await signOut(page);
  await submit(page, account);
  await press(page, "Use a recovery code");
  await submit(page, { code: codes[0] ?? "" });
  await signOut(page);

  await press(page, "Forgot your password?");
  await submit(page, { email: account.email });
  await expect(page.getByText("Check your email")).toBeVisible();
  await page.goto(linkIn(await cluster.mailbox.receive(account.email, "#reset=")));
  await submit(page, { password: NEW_PASSWORD });
  await press(page, "Use a recovery code");
  await submit(page, { code: codes[0] ?? "" });
  await expect(page.getByText("already used")).toBeVisible();
  await submit(page, { code: codes[1] ?? "" });
  await expect(userMenu(page)).toBeVisible();

  await page.goto(`${workspace.url}/account`);
  await expect(page.getByText("8 recovery codes left")).toBeVisible();
  await press(page, "Replace recovery codes");
  await press(dialog, "Replace recovery codes");
  await press(page, "I have saved them");
  await expect(page.getByText("10 recovery codes left")).toBeVisible();
  await press(page, "Turn off");
  await press(dialog, "Turn off");
  await expect(page.getByRole("button", { name: "Set up" })).toBeVisible();
});

test("an outage of the token route delays the page without signing anyone out", async ({ mia, open, page }) => {
  await page.route("**/v1/session/token", (route) => route.abort());
  await open(mia, "/inbox/mine", { account: true, page });
  await expect(page.getByText("Waiting for the server")).toBeVisible();
  await page.unrouteAll();
  await expect(userMenu(page)).toBeVisible();
});

test("the sign-in policy makes a person enroll, and closes their socket outside its networks", async ({
  workspace,
  mia,
  page,
}) => {
  const account = await workspace.createAccount(mia);
  await page.goto(`${workspace.url}/account`);
  await submit(page, account);
  await expect(userMenu(page)).toBeVisible();

  const policy = { require_second_factor: true, idle_timeout_minutes: 15 };
  await workspace.admin.put("/sign-in-policy", policy);
  await expect(page.getByText("Your session has ended")).toBeVisible();
  await submit(page, account);
  await expect(page.getByRole("heading", { name: "Set up two-factor authentication" })).toBeFocused();
  await checkScreen(page, "enroll");
  await press(page, "Set up an authenticator app");
  await submit(page, { code: totp(await page.locator("code").innerText(), 0) });
  await expect(page.getByRole("listitem")).toHaveCount(10);
  const reported = page.waitForResponse("**/v1/session/activity");
  await press(page, "I have saved them");
  await expect(page.getByText("10 recovery codes left")).toBeVisible();
  await page.keyboard.press("Shift");
  expect((await reported).status()).toBe(204);

  await workspace.admin.put("/sign-in-policy", { ...policy, allowed_networks: ["203.0.113.0/24"] });
  await expect(page.getByText("Your session has ended")).toBeVisible();
  expect(await sessionStatus(page)).toBe(403);
  await workspace.admin.put("/sign-in-policy", {});
  expect(await sessionStatus(page)).toBe(200);
});

test("an owner sets the sign-in policy, but cannot lock themselves out", async ({ workspace, page }) => {
  const invitation = { email: "olga@example.org", name: "Olga", role: "owner", send_email: false };
  const { url } = await workspace.admin.post<{ url: string }>("/invitations", invitation);
  await page.goto(url);
  await submit(page, { password: NEW_PASSWORD });
  await expect(userMenu(page)).toBeVisible();
  await page.goto(new URL("/settings/sign-in-policy", url).href);
  await page.getByLabel("Idle timeout in minutes").fill("30");
  await page.getByLabel("IP addresses or CIDR ranges").fill("203.0.113.0/24");
  const save = page.getByRole("button", { name: /^Save/ });
  await save.click();
  await expect(page.getByText("must include your own address").first()).toBeVisible();
  await checkScreen(page, "sign-in-policy");
  await page.getByLabel("IP addresses or CIDR ranges").fill("127.0.0.0/8\n::1");
  await save.click();
  await expect.poll(() => workspace.admin.get("/sign-in-policy")).toMatchObject({ idle_timeout_minutes: 30 });
});
