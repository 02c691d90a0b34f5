// What the application and the widget send decides how many agents a cluster serves. `kaiwa-bench agents` replays
// requests.json, and these tests keep that file true. Run them with KAIWA_UPDATE=1 to rewrite it.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, type Page, REPOSITORY, test } from "./support";
import { CustomerChat, shopPage } from "./support/chat";
import { agentInbox } from "./support/inbox";
import { dashboard } from "./support/live";
import { recordTraffic } from "./support/traffic";

const FILE = join(REPOSITORY, "benches/src/agents/requests.json");

type Phases = Record<string, string[]>;
const readFile = (): Record<string, Phases> => JSON.parse(readFileSync(FILE, "utf8"));
const view = (page: Page, name: string) => page.getByRole("navigation", { name: "Views" }).getByRole("link", { name });

/** Records the phases of one role's work, and compares them with the file. */
async function recordPhases(page: Page, role: string) {
  const traffic = await recordTraffic(page);
  const expected = process.env.KAIWA_UPDATE ? undefined : (readFile()[role] ?? {});
  const recorded: Phases = {};
  return {
    ...traffic,
    phase: (name: string, work: () => Promise<unknown>) =>
      test.step(name, async () => {
        await work();
        // On a busy machine, a pause does not mean that the phase is over.
        if (expected) await expect.poll(() => traffic.actions.toSorted()).toEqual(expected[name]?.toSorted());
        recorded[name] = await traffic.take();
      }),
    finish() {
      if (!expected) return writeFileSync(FILE, `${JSON.stringify({ ...readFile(), [role]: recorded }, null, 2)}\n`);
      const sorted = Object.entries(expected).map(([name, actions]) => [name, actions.toSorted()]);
      expect(recorded).toEqual(Object.fromEntries(sorted));
    },
  };
}

test("an idle agent sends nothing when a stranger writes or a colleague signs in", { tag: "@smoke" }, async ({
  workspace,
  mia,
  ken,
  open,
  newPage,
}) => {
  const own = await workspace.chat("Ann Lee", "Do you ship to Norway?");
  await mia.accept(own.id);
  await mia.post("/v1/me/sign-in", { presence: { state: "away", reason: "Lunch" } });
  const page = await newPage();
  const traffic = await recordTraffic(page);
  await open(mia, "/inbox/mine", { page, account: true });
  const { rows } = agentInbox(page);
  await expect(rows).toHaveText([/Norway/]);
  await expect.poll(() => traffic.actions.filter((action) => action.startsWith("frame watch"))).toHaveLength(4);
  await traffic.take();
  await traffic.passMinutes(1);

  const stranger = await workspace.chat("Ben Ito", "Hello?");
  await stranger.send("Is anyone there?");
  await expect(view(page, "Unassigned")).toHaveText("Unassigned 1");
  await ken.accept(stranger.id);
  await ken.send(stranger.id, "Hello, Ben.");
  await ken.post("/v1/me/sign-in", { presence: { state: "away", reason: "Break" } });
  await expect(view(page, "Unassigned")).toHaveText("Unassigned");

  // The page has handled all of the above once it shows this message.
  await own.send("And to Iceland?");
  await expect(rows).toHaveText([/Iceland/]);
  expect(traffic.actions).toEqual([]);
});

test("names that were fetched during a change are fetched again when it is undone", async ({
  workspace,
  mia,
  open,
  newPage,
}) => {
  const page = await newPage();
  const traffic = await recordTraffic(page);
  await page.route("**/v1/directory/names", async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, headers: { ...response.headers(), etag: 'W/"undone"' } });
  });
  await open(mia, "/inbox/mine", { page, account: true });
  await expect.poll(() => traffic.actions.filter((action) => action.startsWith("frame watch"))).toHaveLength(4);
  await traffic.take();

  // This leaves `names` as it was.
  const refetched = page.waitForRequest("**/v1/directory/names");
  await workspace.admin.put("/resources/tag/undone", {});
  await refetched;
});

test("an agent sends what the benchmark replays", async ({ workspace, mia, open, newPage }) => {
  await mia.useNotifications();
  const page = await newPage();
  const { phase, take, passMinutes, finish } = await recordPhases(page, "agent");
  const ui = agentInbox(page);
  await phase("open_inbox", async () => {
    await open(mia, "/inbox/mine", { page, account: true });
    await ui.goOnline();
    await expect(ui.status).toContainText("Available");
  });

  // The first chat of the day also loads tags, macros and other settings.
  const ann = await workspace.chat("Ann Lee", "Do you ship to Norway?");
  await ui.accept();
  await expect(ui.log).toContainText("Norway");
  await expect(ui.panel.getByText("No other conversations")).toBeVisible();
  await take();

  await passMinutes(1);
  await phase("accept_offer", async () => {
    await workspace.chat("Ben Ito", "Which matcha is best for lattes?");
    await expect(ui.offers).toContainText("matcha");
    await ui.accept();
    await expect(ui.log).toContainText("matcha");
  });
  await passMinutes(1);
  await phase("switch_chat", async () => {
    await ui.select("Ann Lee");
    // A row that moves under the pointer is preloaded.
    await page.mouse.move(0, 0);
    await expect(ui.log).toContainText("Norway");
  });
  await phase("receive_message", async () => {
    await ann.send("And to Iceland?");
    await expect(ui.log).toContainText("Iceland");
  });
  await phase("send_message", async () => {
    await ui.send("We ship to both.");
    await expect.poll(ann.messages).toContain("We ship to both.");
  });
  await phase("resolve", async () => {
    await ui.button("End chat").click();
    await ui.dialog.getByText("Answered", { exact: true }).click();
    await ui.submit("End chat");
    await expect(ui.rows).toHaveText([/Ben Ito/]);
  });
  await phase("search", async () => {
    await page.getByRole("searchbox", { name: "Search", exact: true }).fill("Iceland");
    await page.keyboard.press("Enter");
    await expect(page.getByRole("region", { name: "Conversations" })).toContainText("Ann Lee");
    // The benchmark's agents return to their chats, whose list has been watched all along.
    await page.getByRole("link", { name: "Inbox", exact: true }).click();
    await page.mouse.move(0, 0);
    await expect(ui.rows).toHaveText([/Ben Ito/]);
  });
  await phase("renew_session", async () => {
    const renewed = page.waitForResponse("**/v1/session/token");
    await passMinutes(3);
    await renewed;
  });
  finish();
});

test("a customer sends what the benchmark replays", async ({ workspace, mia, page, serve }) => {
  const { phase, finish } = await recordPhases(page, "customer");
  const chat = new CustomerChat(page);
  let id = "";
  await mia.goOnline();
  await phase("start_chat", async () => {
    await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
    await chat.launcher.click();
    await chat.start("Do you ship to Norway?");
    id = await mia.accept();
    await chat.shows("Mia");
  });
  await phase("receive_message", async () => {
    await mia.send(id, "We do.");
    await chat.shows("We do.");
  });
  await phase("send_message", async () => {
    await chat.send("And to Iceland?");
    await expect.poll(() => mia.messages(id)).toContain("And to Iceland?");
  });
  finish();
});

test("a supervisor sends what the benchmark replays", async ({ workspace, sue, open, newPage }) => {
  await workspace.chat("Ann Lee", "Do you ship to Norway?");
  await sue.useNotifications();
  const page = await newPage();
  const { phase, finish } = await recordPhases(page, "supervisor");
  await phase("open_wallboard", async () => {
    await open(sue, "/live", { page, account: true });
    await expect(dashboard(page).stat("Waiting")).toHaveText("1");
  });
  await phase("open_all", async () => {
    await page.goto(`${workspace.url}/inbox/all`);
    await expect(agentInbox(page).rows).toHaveText([/Ann Lee/]);
  });
  finish();
});
