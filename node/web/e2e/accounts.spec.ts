import { Api, checkScreen, expect, type Page, test } from "./support";
import { linkIn, press, signOut, submit, totp, userMenu } from "./support/auth";

const OLGA = { email: "olga@staff.test", password: "plum tractor 47 velvet" };
const MIA = { email: "mia@staff.test", password: "quiet harbor 81 lantern" };

/** Reads a secret that the admin console shows once, and closes its dialog. */
async function readSecret(page: Page) {
  const secret = await page.locator("dialog pre").innerText();
  await page.keyboard.press("Escape");
  await expect(page.locator("dialog pre")).toHaveCount(0);
  return secret;
}

test("from the first-run link to an invited agent with a passkey", async ({ firstRun, newPage }) => {
  const baseURL = new URL(firstRun.setupLink).origin;
  const page = await newPage({ baseURL });
  const dialog = page.getByRole("dialog");

  await test.step("the link creates the owner's account, once", async () => {
    await page.goto(firstRun.setupLink);
    await expect(page.getByLabel("Workspace name")).toBeFocused();
    await expect(page).toHaveURL("/sign-in");
    await checkScreen(page, "first-run");
    await submit(page, { workspace: "Mugs", name: "Olga", email: OLGA.email, password: "password1234" });
    await expect(page.getByText("too easy to guess")).toBeVisible();
    await submit(page, { password: OLGA.password });
    await expect(page.getByRole("link", { name: "Invitations" })).toBeVisible();
    await expect(page.locator("nav"), "the setup wizard is for the operator").not.toContainText("Set up");
    await page.goto(firstRun.setupLink);
    await expect(page.getByText("no longer valid")).toBeVisible();
  });

  await test.step("an API key works until it is rotated or revoked", async () => {
    const readReport = (key: string) => new Api(() => firstRun.node.url, key).get("/v1/reports/live");
    await page.goto("/admin?page=api-keys");
    await press(page, "New API key");
    await dialog.locator("[name=name]").fill("reports");
    await dialog.locator("[value='reports:read']").check();
    await dialog.locator(".primary").click();
    const first = await readSecret(page);
    await readReport(first);
    await page.getByRole("button", { name: "Rotate" }).click();
    await dialog.locator("select").selectOption({ label: "Immediately" });
    await dialog.locator(".primary").click();
    const second = await readSecret(page);
    await readReport(second);
    await expect(readReport(first)).rejects.toThrow("api_key_invalid");
    await page.getByRole("button", { name: "Revoke" }).click();
    await dialog.locator(".primary").click();
    await expect(page.locator("#done")).toContainText("Revoked");
    await expect(readReport(second)).rejects.toThrow("api_key_invalid");
  });

  await test.step("an invitation arrives by email", async () => {
    await page.getByRole("link", { name: "Invitations" }).click();
    await press(page, "Invite a person");
    await submit(page, { email: MIA.email, name: "Mia" });
    await expect(page.getByText("sent by email")).toBeVisible();
    const link = linkIn(await firstRun.mailbox.receive(MIA.email, "#invitation="));
    expect(await readSecret(page)).toBe(link);
    await expect(page.locator("tbody")).toContainText(MIA.email);
    await press(page, "Sign out");
    await expect(page.getByText("You have signed out")).toBeVisible();
    await page.goto("/console");
    await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
    await checkScreen(page, "sign-in");
    await page.goto(link);
    await expect(page.getByRole("heading", { name: "Join Mugs" })).toBeVisible();
    await submit(page, { password: MIA.password });
    await expect(userMenu(page)).toHaveAccessibleName(/Mia/);
    await page.goto("/admin");
    await expect(page).toHaveURL("/inbox/mine");
  });

  await test.step("a passkey signs in without a password or a code", async () => {
    const devtools = await page.context().newCDPSession(page);
    await devtools.send("WebAuthn.enable");
    await devtools.send("WebAuthn.addVirtualAuthenticator", {
      options: {
        protocol: "ctap2",
        transport: "internal",
        hasResidentKey: true,
        hasUserVerification: true,
        isUserVerified: true,
      },
    });
    await page.goto("/account");
    await press(page, "Set up");
    await submit(page, { code: totp(await dialog.locator("code").innerText(), 0) });
    await press(page, "I have saved them");
    await press(page, "Add a passkey");
    await submit(page, { name: "Laptop" });
    await expect(page.getByRole("button", { name: "Remove Laptop" })).toBeVisible();
    await checkScreen(page, "account");
    await signOut(page);
    await press(page, "Sign in with a passkey");
    await expect(userMenu(page)).toBeVisible();
  });

  await test.step("the owner changes the agent's address, in Japanese", async () => {
    const { agent } = await page.evaluate(async () => (await fetch("/v1/session")).json());
    const owner = await newPage({ baseURL, locale: "ja-JP" });
    await owner.goto(`/admin?page=agents&id=${agent}`);
    await expect(owner.getByText("パスワードをお忘れの場合")).toBeVisible();
    await submit(owner, OLGA);
    await expect(owner.locator("main")).toContainText("パスワード · 認証アプリ · パスキー：1");
    await expect(owner.locator("main")).toContainText("2段階認証をリセット");
    await expect(owner.locator("main")).not.toContainText("連携を解除");

    await page.goto("/account");
    await press(page, "Remove Laptop");
    await press(dialog, "Remove");
    await expect(page.getByText("The passkey was removed")).toBeVisible();

    await press(owner, "メールアドレスを変更");
    await submit(owner, { email: "mia.berg@staff.test" });
    await expect(owner.locator("#done")).not.toBeEmpty();
    await press(owner, "ログアウト");
    await expect(owner.getByText("ログアウトしました")).toBeVisible();
    await submit(owner, { ...MIA, email: "mia.berg@staff.test" });
    await expect(owner.getByLabel("6桁のコード")).toBeFocused();
  });
});
