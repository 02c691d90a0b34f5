import { createTransport } from "nodemailer";
import { test as base, checkScreen, expect, freePort, type Page, type Schemas, waitFor } from "./support";
import { conversationPane } from "./support/conversation";
import { Mailbox } from "./support/mailbox";
import { deleteItem, save } from "./support/settings";

const PASSWORD = "Hunter2-real-password";
const TENANT = `
[[queue]]
name = "Support"
[fallback]
queues = ["Support"]
[[agent]]
name = "Mia Berg"
queues = ["Support"]
[[agent]]
name = "Ada Novak"
role = "administrator"`;

/** `server` is an SMTP server that accepts only `secret`, as a password or an access token. */
const test = base.extend<{ server: { smtp: Mailbox; secret: string } }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  server: async ({}, use) => {
    const smtp: Mailbox = new Mailbox(({ username, password, accessToken }, _session, done) =>
      (password ?? accessToken) === server.secret ? done(null, { user: username }) : done(new Error("Refused")),
    );
    const server = { smtp, secret: PASSWORD };
    await smtp.start();
    await use(server);
    await smtp.stop();
  },
});
test.use({ tenantFile: TENANT });

const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const follow = (page: Page, name: string) => page.getByRole("link", { name, exact: true }).click();
const field = (page: Page, name: string) => page.getByRole("textbox", { name, exact: true });

async function enterAddress(page: Page, address: string) {
  await follow(page, "Connect a mailbox");
  await field(page, "Email address").fill(address);
  await press(page, "Next");
}

async function chooseProvider(page: Page, name: string) {
  await page.getByText(name, { exact: true }).click();
  await press(page, "Next");
}

async function enterServer(page: Page, protocol: string, url: string) {
  const group = page.getByRole("group", { name: protocol });
  await group.getByRole("textbox").fill(new URL(url).hostname);
  await group.getByRole("spinbutton").fill(new URL(url).port);
  await group.getByRole("button").click();
  await page.getByRole("option", { name: "STARTTLS" }).click();
}

test("task 40, B4, B10: connect a mailbox and answer its first email", async ({
  workspace,
  ada,
  mia,
  server,
  open,
}) => {
  const address = `support@${workspace.domain}`;
  const page = await open(ada, "/account", { account: true, permissions: ["clipboard-read", "clipboard-write"] });
  await follow(page, "Settings");
  await follow(page, "Email");
  await enterAddress(page, address);
  await expect(page.getByRole("radio", { name: "Another provider" })).toBeChecked();
  await checkScreen(page, "mailbox-provider");
  await chooseProvider(page, "Your own mail server (LMTP)");
  await enterServer(page, "SMTP", server.smtp.url);
  await expect(field(page, "Password")).toHaveAttribute("type", "password");
  await field(page, "Password").fill(`${PASSWORD}?`);
  await press(page, "Check and save");
  await expect(page.getByRole("alert")).toContainText("refused the credentials");
  await expect(page.locator("body")).not.toContainText(PASSWORD);
  await field(page, "Password").fill(PASSWORD);
  await press(page, "Check and save");

  await press(page, "Send test email");
  await expect(page.getByText("Waiting for the email")).toBeVisible();
  const { raw, recipients } = await waitFor("the test email", () => server.smtp.emails[0]);
  const lmtp = createTransport({ host: "127.0.0.1", port: workspace.cluster.running.ports.lmtp, lmtp: true });
  await lmtp.sendMail({ raw, envelope: { from: address, to: recipients } });
  await expect(page.getByText("Receiving works")).toBeVisible();
  await checkScreen(page, "mailbox-test");
  await follow(page, "Next");
  await press(page, "Create DKIM key");
  for (const [record, start] of Object.entries({ DKIM: "v=DKIM1", SPF: "v=spf1", DMARC: "v=DMARC1" })) {
    await press(page, `Copy ${record} value`);
    await expect.poll(() => page.evaluate(() => navigator.clipboard.readText())).toContain(start);
  }
  await checkScreen(page, "mailbox-dns");
  await follow(page, "Done");
  await field(page, "Signature").fill("{{ agent_first_name }} from the tea room");
  await expect(page.getByRole("figure")).toContainText("Ada from the tea room");
  await save(page);
  await follow(page, "Back");
  await expect(page.getByRole("row", { name: address })).toContainText("Working");
  await checkScreen(page, "mailboxes");
  expect(JSON.stringify(await workspace.admin.get("/mailboxes"))).not.toContain(PASSWORD);

  const email = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
  await conversationPane(await open(mia, email.path)).send("A new lid ships today.");
  const reply = await server.smtp.receive(email.from, "Mia from the tea room");
  expect(reply.headers.map(({ key }) => key)).toContain("dkim-signature");
});

test("the wizard knows providers, and saves nothing that fails its check", async ({ workspace, ada, server, open }) => {
  const page = await open(ada, "/settings/get-started", { account: true });
  await enterAddress(page, "hanatea@gmail.com");
  await expect(page.getByRole("radio", { name: "Google" })).toBeChecked();
  await press(page, "Next");
  await expect(page.getByRole("button", { name: "Sign in with Google" })).toBeVisible();
  await checkScreen(page, "mailbox-google");
  await press(page, "Back");
  await chooseProvider(page, "Microsoft 365");
  await expect(field(page, "Directory (tenant) ID")).toBeVisible();
  await expect(page.getByRole("radio")).toHaveCount(0);
  await follow(page, "Back");
  await enterAddress(page, `support@${workspace.domain}`);
  await chooseProvider(page, "Another provider (IMAP and SMTP)");
  await enterServer(page, "IMAP", `imap://127.0.0.1:${await freePort()}`);
  await enterServer(page, "SMTP", server.smtp.url);
  await field(page, "Password").fill(PASSWORD);
  await press(page, "Check and save");
  await expect(page.getByRole("alert")).toContainText(/cannot be received.*Check its name and port/);
  await checkScreen(page, "mailbox-servers");
  expect(await workspace.admin.get("/mailboxes")).toEqual({ mailboxes: [] });
});

test("a denied sign-in with the provider can be repeated", async ({ workspace, ada, server, serve, open }) => {
  const provider = await serve(({ url }) => ({
    json:
      url === "/token"
        ? { token_type: "Bearer", access_token: server.secret, refresh_token: "r", expires_in: 3600 }
        : {},
  }));
  const page = await open(ada, "/settings/email", { account: true });
  async function respond(result: Record<string, string>) {
    await page.waitForURL(`${provider}/**`);
    const { redirect_uri, state = "" } = Object.fromEntries(new URL(page.url()).searchParams);
    await page.goto(`${redirect_uri}?${new URLSearchParams({ ...result, state })}`);
  }
  await enterAddress(page, `support@${workspace.domain}`);
  await chooseProvider(page, "Your own mail server (LMTP)");
  await enterServer(page, "SMTP", server.smtp.url);
  await page.getByText("Sign in with OAuth").click();
  await field(page, "Client ID").fill("kaiwa");
  await field(page, "Client secret").fill("client secret");
  await field(page, "Authorization URL").fill(`${provider}/authorize`);
  await field(page, "Token URL").fill(`${provider}/token`);
  await press(page, "Sign in with OAuth");
  await respond({ error: "access_denied" });
  await expect(page.getByRole("alert")).toContainText("Access was not granted");
  await press(page, "Sign in again");
  await respond({ code: "granted" });
  await press(page, "Send test email");
  await expect(page.getByText("Sending works")).toBeVisible();
  await expect(page.getByRole("alert")).toHaveCount(0);
});

test("a failing mailbox says why, and can be repaired and deleted", async ({ workspace, ada, mia, server, open }) => {
  const address = `support@${workspace.domain}`;
  await workspace.admin.put("/mailboxes/support", { address, smtp: server.smtp.url, password: PASSWORD });
  server.secret = "a changed password";
  const email = await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });
  await mia.update(email.id, { assignee: await mia.id() });
  await mia.send(email.id, "A new lid ships today.");

  const page = await open(ada, "/settings/channels/edit?name=support", { account: true });
  await expect(field(page, "Password")).toHaveAttribute("placeholder", /Saved as/);
  await follow(page, "Email");
  await page.getByRole("row", { name: "Not sending" }).getByRole("link").click();
  await expect(page.getByRole("alert")).toContainText("refused the credentials");
  await checkScreen(page, "mailbox-failing");
  await press(page, "Edit connection");
  await field(page, "Password").fill(server.secret);
  await press(page, "Check and save");
  await server.smtp.receive(email.from, "A new lid");
  await expect(page.getByRole("alert").filter({ hasText: "cannot be sent" })).toHaveCount(0);

  await workspace.load('[[agent]]\nname = "Mia Berg"\nqueues = []');
  await expect(page.getByText("No agent handles email")).toBeVisible();
  await deleteItem(page);
  await expect(page.getByText("No mailboxes yet")).toBeVisible();
});

test.describe("a workspace without a queue", () => {
  test.use({ tenantFile: '[[agent]]\nname = "Ada Novak"\nrole = "owner"' });

  test("gets one from the wizard, which invited people join", async ({ workspace, ada, server, open }) => {
    const page = await open(ada, "/settings/email", { account: true });
    await enterAddress(page, `support@${workspace.domain}`);
    await chooseProvider(page, "Your own mail server (LMTP)");
    await enterServer(page, "SMTP", server.smtp.url);
    await field(page, "Password").fill(PASSWORD);
    await press(page, "Check and save");
    await expect(page.getByText("waits in Unassigned")).toBeVisible();
    const { queues } = await workspace.admin.get<Schemas["QueueList"]>("/queues");
    expect(queues).toMatchObject([{ settings: { name: "Support" } }]);
    const id = queues[0]?.id;
    expect(await workspace.admin.get("/rules")).toMatchObject({ fallback: { queues: [id] } });
    await workspace.email({ subject: "Broken teapot", text: "The lid arrived cracked." });

    await page.goto("/settings/people/invite");
    await field(page, "Email addresses").fill("mia@staff.test");
    await press(page, "Invite 1 person");
    await press(page, "Done");
    expect(await workspace.admin.get("/mailboxes/support")).toMatchObject({ warnings: [] });
  });

  test("says that it cannot accept email", async ({ workspace, ada, server, open }) => {
    await workspace.admin.put("/mailboxes/support", {
      address: `support@${workspace.domain}`,
      smtp: server.smtp.url,
      password: PASSWORD,
    });
    const page = await open(ada, "/settings/email/mailboxes/support", { account: true });
    await expect(page.getByText("This workspace has no queue")).toBeVisible();
    await expect(page.getByText("waits in Unassigned")).toBeHidden();
    await checkScreen(page, "mailbox-no-queue");
    await press(page, "Create queue");
    await expect(page.getByText("waits in Unassigned")).toBeVisible();
    await expect(page.getByText("This workspace has no queue")).toBeHidden();
  });
});
