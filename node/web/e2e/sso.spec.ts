/** Single sign-on against a real OpenID provider, with account linking and SCIM deprovisioning. */
import Provider from "oidc-provider";
import { Api, test as base, expect, freePort, type Page, type Schemas } from "./support";
import { press, sessionStatus, submit, userMenu } from "./support/auth";

const EMAIL = "mia@example.org";
const CLIENT = { client_id: "kaiwa", client_secret: "a secret: 100 %" };
const SCIM_TOKEN = "the company's directory knows this key";

const test = base.extend<{ identityProvider: string }>({
  identityProvider: [
    async ({ workspace }, use) => {
      const port = await freePort();
      const issuer = `http://127.0.0.1:${port}`;
      // All users claim the same address. Like many providers, this one omits it and the groups from the ID token.
      const provider = new Provider(issuer, {
        clients: [{ ...CLIENT, redirect_uris: [`${workspace.url}/v1/login/callback`] }],
        claims: { openid: ["sub"], email: ["email", "email_verified"], profile: ["groups"] },
        scopes: ["openid", "profile", "email"],
        findAccount: (_, sub) => ({
          accountId: sub,
          claims: () => ({ sub, email: EMAIL, email_verified: sub !== "unverified", groups: ["support"] }),
        }),
      });
      // The provider's pages import a font from the internet.
      provider.use(async (context, next) => {
        await next();
        if (typeof context.body === "string") context.body = context.body.replace(/@import url\(.*?\);/, "");
      });
      const server = provider.listen(port, "127.0.0.1");
      await workspace.admin.put("/login", { issuer, ...CLIENT, agents: ["support"], scim_token: SCIM_TOKEN });
      await use(issuer);
      server.close();
      server.closeAllConnections();
    },
    { auto: true },
  ],
});

/** Signs in at the provider, and then forgets its session so that the next attempt can be another user's. */
async function authorize(page: Page, login: string) {
  await submit(page, { login, password: "any" });
  const { origin } = new URL(page.url());
  await press(page, "Continue");
  await page.waitForURL((url) => url.origin !== origin);
  await page.context().clearCookies({ name: /^_session/ });
}

test("an agent uses single sign-on until they are deprovisioned", async ({ workspace, page }) => {
  expect(JSON.stringify(await workspace.admin.get("/login"))).not.toContain(CLIENT.client_secret);
  const scim = new Api(() => `${workspace.url}/scim/v2/${workspace.id}`, SCIM_TOKEN);
  const { Resources } = await scim.get<{ Resources: [{ id: string }] }>('/Users?filter=userName eq "Mia Berg"');
  const change = (path: string, value: unknown) =>
    scim.patch(`/Users/${Resources[0].id}`, { Operations: [{ op: "replace", path, value }] });
  await change('emails[type eq "work"].value', EMAIL);
  const start = `${workspace.url}/v1/login?workspace=${workspace.id}`;
  const visited: string[] = [];
  page.on("framenavigated", (frame) => visited.push(frame.url()));

  await page.goto(`${workspace.url}/sign-in?workspace=${workspace.id}&return_to=/inbox/snoozed`);
  await press(page, "Use single sign-on");
  await authorize(page, "unverified");
  await expect(page.getByText("Verify your email address")).toBeVisible();
  expect(await sessionStatus(page)).toBe(401);

  await press(page, "Use single sign-on");
  await authorize(page, "mia");
  await expect(userMenu(page)).toHaveAccessibleName(/Mia Berg/);
  await expect(page).toHaveURL(`${workspace.url}/inbox/snoozed`);
  expect(visited.join()).not.toContain("token");

  const impostor = await page.context().newPage();
  await impostor.goto(start);
  await authorize(impostor, "impostor");
  await expect(impostor.getByText("already linked to another identity")).toBeVisible();
  expect(await sessionStatus(page)).toBe(200);

  expect(await change("active", false)).toMatchObject({ active: false });
  await expect(page.getByText("Your session has ended")).toBeVisible();

  // Deleting the configuration ends the sessions that it created.
  await change("active", true);
  await page.goto(start);
  await authorize(page, "mia");
  await expect(userMenu(page)).toBeVisible();
  await workspace.admin.delete("/login");
  await expect(page.getByText("Your session has ended")).toBeVisible();
  expect(await sessionStatus(page)).toBe(401);
  await page.goto(start);
  await expect(page.getByText("Single sign-on is not set up")).toBeVisible();
});

test("an owner links and unlinks their account", async ({ workspace, page }) => {
  const invitation = { email: "olga@example.org", name: "Olga", role: "owner" };
  await page.goto((await workspace.admin.post<Schemas["AccountLink"]>("/invitations", invitation)).url);
  await submit(page, { password: "plum tractor 47 velvet" });
  await expect(userMenu(page)).toBeVisible();
  await page.goto(`${workspace.url}/account`);
  await press(page, "Link account");
  await authorize(page, "olga");
  await press(page, "Unlink account");
  await press(page.getByRole("dialog"), "Unlink account");
  await expect(page.getByRole("button", { name: "Link account", exact: true })).toBeVisible();
});
