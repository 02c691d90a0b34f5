/** SAML single sign-on against SimpleSAMLphp. It runs on another site, so the browser withholds cookies from its form. */
import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test as base, checkScreen, expect, freePort, REPOSITORY } from "./support";
import { press, userMenu } from "./support/auth";
import { controls, save } from "./support/settings";

const EMAIL = "noa@example.org";

interface Provider {
  url: string;
  metadataUrl: string;
  register(entityId: string, acs: string): void;
}

const test = base.extend<{ provider: Provider }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  provider: async ({}, use, testInfo) => {
    const folder = testInfo.outputPath("idp");
    mkdirSync(folder, { recursive: true });
    const certificate = "req -x509 -newkey rsa:2048 -nodes -subj /CN=idp -days 5 -keyout first.key -out first.crt";
    execFileSync("openssl", certificate.split(" "), { cwd: folder, stdio: "ignore" });
    const port = await freePort();
    const url = `http://localhost:${port}`;
    const configure = (applications: object) => {
      const settings = { url, applications, user: { uid: "noa", mail: EMAIL }, options: {} };
      writeFileSync(join(folder, "idp.json"), JSON.stringify(settings));
    };
    configure({});
    const config = join(REPOSITORY, "node/acceptance/security/simplesamlphp");
    const env = { ...process.env, IDP_FOLDER: folder, SIMPLESAMLPHP_CONFIG_DIR: config };
    const args = `-d error_reporting=1 -S 127.0.0.1:${port} -t /usr/share/simplesamlphp/www`;
    const server = spawn("php", args.split(" "), { env, stdio: "ignore" });
    try {
      const metadataUrl = `http://127.0.0.1:${port}/saml2/idp/metadata.php`;
      await expect(async () => expect((await fetch(metadataUrl)).ok).toBe(true)).toPass({ timeout: 30_000 });
      await use({
        url,
        metadataUrl,
        register: (entityId, acs) => configure({ [entityId]: { AssertionConsumerService: acs } }),
      });
    } finally {
      server.kill();
    }
  },
});

test("an administrator connects a SAML provider, and an agent signs in", async ({
  workspace,
  provider,
  ada,
  open,
  page,
}) => {
  const settings = await open(ada, "/settings/authentication", { account: true });
  const { field } = controls(settings);
  await settings.getByText("SAML 2.0", { exact: true }).click();
  const entityId = await field("Entity ID (audience)").inputValue();
  provider.register(entityId, await field("ACS URL (reply URL)").inputValue());
  await field("Provider’s metadata URL").fill(provider.metadataUrl);
  await save(settings);
  await expect(field("Provider’s entity ID")).toHaveValue("urn:example:idp");
  await expect(settings.getByText("The provider’s certificate expires on")).toBeVisible();
  await checkScreen(settings, "saml");

  await workspace.admin.post("/invitations", { email: EMAIL, name: "Noa Levi", role: "agent" });
  await page.goto(`${workspace.url}/sign-in?workspace=${workspace.id}&return_to=/inbox/snoozed`);
  await press(page, "Use single sign-on");
  await expect(userMenu(page)).toHaveAccessibleName(/Noa Levi/);
  await expect(page).toHaveURL(`${workspace.url}/inbox/snoozed`);

  await test.step("the provider's portal also signs in", async () => {
    await page.goto("about:blank");
    await page.context().clearCookies();
    const query = new URLSearchParams({ spentityid: entityId });
    await page.goto(`${provider.url}/saml2/idp/SSOService.php?${query}`, { waitUntil: "commit" });
    await expect(userMenu(page)).toHaveAccessibleName(/Noa Levi/);
  });
});
