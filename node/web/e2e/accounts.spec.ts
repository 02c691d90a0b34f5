import { Api, checkScreen, expect, test } from "./support";
import { fromMenu, linkIn, press, readSecret, signOut, submit, totp, userMenu } from "./support/auth";
import { openSetting } from "./support/settings";

const OLGA = { email: "olga@staff.test", password: "plum tractor 47 velvet" };
const MIA = { email: "mia@staff.test", password: "quiet harbor 81 lantern" };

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
    await expect(page.getByRole("heading", { name: "Welcome, Olga" })).toBeVisible();
    await page.goto(firstRun.setupLink);
    await expect(page.getByText("no longer valid")).toBeVisible();
  });

  await test.step("an API key works until it is rotated or revoked", async () => {
    const readReport = (key: string) => new Api(() => firstRun.node.url, key).get("/v1/reports/live");
    await page.goto("/settings/api-keys");
    await press(page, "New API key");
    await dialog.getByLabel("Name").fill("reports");
    await dialog.getByText("View reports").click();
    await checkScreen(page, "api-key-new");
    await press(dialog, "Create");
    const first = await readSecret(page, "API key");
    await readReport(first);
    await checkScreen(page, "api-keys");
    await fromMenu(page, "Actions for reports", "Rotate");
    await page.getByRole("button", { name: "stops working" }).click();
    await page.getByRole("option", { name: "Immediately" }).click();
    await press(page, "Rotate");
    const second = await readSecret(page, "API key");
    await readReport(second);
    await expect(readReport(first)).rejects.toThrow("api_key_invalid");
    await fromMenu(page, "Actions for reports", "Rename");
    await dialog.getByLabel("Name", { exact: true }).fill("Weekly numbers");
    await press(dialog, "Rename");
    await readReport(second);
    await fromMenu(page, "Actions for Weekly numbers", "Revoke");
    await press(page, "Revoke");
    await expect(page.getByText("Key revoked")).toBeVisible();
    await expect(readReport(second)).rejects.toThrow("api_key_invalid");
  });

  await test.step("the owner exports the workspace", async () => {
    await openSetting(page, "Data requests");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Export workspace")]);
    expect(download.suggestedFilename()).toBe("workspace.jsonl");
  });

  await test.step("an invitation arrives by email", async () => {
    await page.goto("/settings/people/invite");
    await page.getByLabel("Email addresses").fill(MIA.email);
    await press(page, "Invite 1 person");
    await expect(page.getByText("sent by email")).toBeVisible();
    const link = linkIn(await firstRun.mailbox.receive(MIA.email, "#invitation="));
    expect(await readSecret(page, MIA.email)).toBe(link);
    await expect(page.locator("tbody")).toContainText(MIA.email);
    await signOut(page);
    await page.goto("/live");
    await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
    await checkScreen(page, "sign-in");
    await page.goto(link);
    await expect(page.getByRole("heading", { name: "Join Mugs" })).toBeVisible();
    await submit(page, { password: MIA.password });
    await expect(userMenu(page)).toHaveAccessibleName(/Mia/);
    await expect(page).toHaveURL("/inbox/mine");
    await expect(page.getByRole("link", { name: /Settings|Finish setup/ })).toHaveCount(0);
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
    await owner.goto(`/settings/people/${agent}`);
    await expect(owner.getByText("パスワードをお忘れの場合")).toBeVisible();
    await submit(owner, OLGA);
    await expect(owner.locator("main")).toContainText("パスワード · 認証アプリ · パスキー：1");
    await press(owner, "アカウントを管理");
    await expect(owner.getByRole("menu")).toContainText("2段階認証をリセット");
    await expect(owner.getByRole("menu")).not.toContainText("連携を解除");

    await page.goto("/account");
    await press(page, "Rename Laptop");
    await submit(page, { name: "Work laptop" });
    await press(page, "Remove Work laptop");
    await press(dialog, "Remove");
    await expect(page.getByText("The passkey was removed")).toBeVisible();

    await owner.getByRole("menuitem", { name: "メールアドレスを変更" }).click();
    await submit(owner, { email: "mia.berg@staff.test" });
    await expect(owner.locator("main")).toContainText("mia.berg@staff.test");
    await owner.getByRole("button", { name: /Olga/ }).click();
    await owner.getByRole("menuitem", { name: "ログアウト" }).click();
    await expect(owner.getByText("ログアウトしました")).toBeVisible();
    await submit(owner, { ...MIA, email: "mia.berg@staff.test" });
    await expect(owner.getByLabel("6桁のコード")).toBeFocused();
  });
});
