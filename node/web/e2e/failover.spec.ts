import { setTimeout as delay } from "node:timers/promises";
import { checkScreen, expect, type KaiwaNode, test, waitFor } from "./support";
import { agentControls } from "./support/agent";
import { CustomerChat } from "./support/chat";
import { unreliableNetwork } from "./support/network";

const LATENCY_MAX_MS = 3000;
const MESSAGES_PER_ROUND = 20;
const MESSAGE_INTERVAL_MS = 150;

const markersIn = (text: string | null): string[] => text?.match(/«\w+-\d+»/g) ?? [];

/** Records when each marker, such as «agent-7», first appears in an element. Runs in the page. */
function recordArrivals(element: Element) {
  const arrivals: Record<string, number> = {};
  new MutationObserver(() => {
    for (const marker of element.textContent?.match(/«\w+-\d+»/g) ?? []) arrivals[marker] ??= Date.now();
  }).observe(element, { childList: true, subtree: true, characterData: true });
  return arrivals;
}

test("unsent messages survive a reload, and a rejected one can be retried", async ({
  workspace,
  mia,
  ken,
  sue,
  open,
  newPage,
}) => {
  const chat = await workspace.chat("Ann Lee", "Hi");
  await mia.accept(chat.id);
  const page = await newPage();
  const network = await unreliableNetwork(page);
  const ui = agentControls(await open(mia, chat.path, { page }));
  await expect(ui.transcript).toContainText("Hi");
  network.state = "losing responses";
  await ui.send("«stored-1»");
  await ui.send("«queued-2»");
  await expect.poll(chat.messages).toEqual(["Hi", "«stored-1»"]);
  await network.cut();
  await expect(page.getByText("Reconnecting…")).toBeVisible();
  await checkScreen(page, "reconnecting");
  await page.reload();
  network.state = "up";
  await expect.poll(chat.messages).toEqual(["Hi", "«stored-1»", "«queued-2»"]);
  await expect.poll(async () => markersIn(await ui.transcript.textContent())).toEqual(["«stored-1»", "«queued-2»"]);

  await network.cut();
  await ui.send("«late-3»");
  await ken.goOnline();
  await sue.update(chat.id, { assignee: await ken.id() });
  network.state = "up";
  await ui.button("Outbox: 0 waiting, 1 failed").click();
  await expect(page.getByRole("dialog", { name: "Outbox" })).toContainText(/«late-3».*Not sent.*reassigned/);
  await page.keyboard.press("Escape");
  await sue.update(chat.id, { assignee: await mia.id() });
  await page.reload();
  await ui.transcript.getByRole("button", { name: /Retry|Try again/ }).click();
  await expect.poll(chat.messages).toEqual(["Hi", "«stored-1»", "«queued-2»", "«late-3»"]);
});

test.describe("three nodes", () => {
  test.use({ nodes: 3 });

  test("killing the leader and the serving node loses and repeats nothing", async ({
    cluster,
    workspace,
    mia,
    open,
  }) => {
    const chat = await workspace.chat("Ann Lee", "Hi");
    await mia.accept(chat.id);
    const leader = await workspace.leader();
    const home = cluster.node((leader.id % 3) + 1);
    const page = await open(mia, chat.path, { node: home, account: true });
    const agent = agentControls(page);
    const customer = new CustomerChat(await open(chat.person, "/chat", { node: leader }));
    const transcripts = [agent.transcript, customer.transcript];
    for (const transcript of transcripts) await expect(transcript).toContainText("Hi");
    await expect(agent.editor).toBeVisible();
    const recorders = await Promise.all(transcripts.map((transcript) => transcript.evaluateHandle(recordArrivals)));
    const sentAt = new Map<string, number>();

    async function talk(name: string, side: { send(text: string): Promise<void> }, victim?: KaiwaNode) {
      for (let count = 0; count < MESSAGES_PER_ROUND; count++) {
        const marker = `«${name}-${sentAt.size}»`;
        sentAt.set(marker, Date.now());
        await side.send(marker);
        if (count === 4) await victim?.kill();
        await delay(MESSAGE_INTERVAL_MS);
      }
    }
    for (const victim of [leader, home]) {
      await Promise.all([talk("agent", agent, victim), talk("customer", customer)]);
      await expect.poll(chat.messages).toHaveLength(sentAt.size + 1);
      if (victim === leader) await leader.start();
    }
    const stored = (await chat.messages()).slice(1);
    for (const name of ["agent", "customer"]) {
      const isOwn = (marker: string) => marker.includes(name);
      expect(stored.filter(isOwn)).toEqual([...sentAt.keys()].filter(isOwn));
    }
    // A real click would scroll to the button, which can already replace it with the messages.
    await agent.button("Show earlier messages").dispatchEvent("click");
    for (const transcript of transcripts)
      await expect.poll(async () => markersIn(await transcript.textContent())).toEqual(stored);
    for (const recorder of recorders) {
      const arrivals = await recorder.jsonValue();
      const slowest = Math.max(...[...sentAt].map(([marker, at]) => (arrivals[marker] ?? Infinity) - at));
      expect.soft(slowest, "the longest delay from tab to tab, in ms").toBeLessThan(LATENCY_MAX_MS);
    }

    await test.step("uploads and signing out work while the serving node is down", async () => {
      const buffer = Buffer.alloc(600_000, "tea ");
      await page.locator("input[type=file]").setInputFiles({ name: "prices.txt", mimeType: "text/plain", buffer });
      await agent.send("Our prices");
      const files = async () => (await mia.entries(chat.id)).filter(({ content }) => content.kind === "file");
      await expect.poll(files, { timeout: 60_000 }).toMatchObject([{ content: { bytes: buffer.length } }]);
      await expect(agent.button("Send")).toBeDisabled();
      await agent.button(/^User menu/).click();
      await page.getByRole("menuitem", { name: "Sign out" }).click();
      const warning = page.getByRole("alertdialog", { name: "Sign out during a chat?" });
      await warning.getByRole("button", { name: "Sign out" }).click();
      await expect(page).toHaveURL(/\/sign-in/);
      expect((await page.request.get(`${workspace.url}/v1/session`)).status()).toBe(401);
    });
  });

  test("open pages move to a node that joined later, and keep their typed text", async ({
    cluster,
    workspace,
    mia,
    open,
  }) => {
    const chat = await workspace.chat("Ann Lee", "Hi");
    await mia.accept(chat.id);
    const page = await open(mia, chat.path);
    const agent = agentControls(page);
    const customer = new CustomerChat(await open(chat.person));
    await agent.editor.fill("Half a reply");
    await customer.input.fill("Half a question");
    const connections = async (node: KaiwaNode) => {
      const metrics = await cluster.adminOf(node).get<string>("/metrics");
      return [...metrics.matchAll(/^kaiwa_connections\{.*"(?:agent|customer)".*\} (\d+)/gm)].reduce(
        (sum, [, count]) => sum + Number(count),
        0,
      );
    };
    const originals = [...cluster.nodes];
    const joined = await cluster.addNode();
    for (const node of originals) {
      await cluster.adminOf(node).post("/v1/admin/node/drain", { delay_s: 0, period_s: 0, force: true });
      await waitFor(`the pages to leave node ${node.id}`, async () => (await connections(node)) === 0);
    }
    await expect.poll(() => connections(joined)).toBe(2);
    // Restarting ends the drain, as in a rolling upgrade.
    for (const node of originals) {
      await node.kill();
      await node.start("/livez");
    }
    await workspace.leader();
    // REST requests must now go to the new node too.
    for (const node of originals) await page.route(`${node.url}/v1/**`, (route) => route.abort());
    await agent.editor.press("Enter");
    await expect(customer.transcript).toContainText("Half a reply");
    await customer.input.press("Enter");
    await expect(agent.transcript).toContainText("Half a question");
    await expect(page.getByRole("list", { name: "Conversations", exact: true })).toContainText("Half a question");
    // The list is pushed, but this section is fetched when it is opened.
    const routing = page.getByRole("region", { name: "Why this routing?", exact: true });
    await routing.getByRole("button").click();
    await expect(routing.getByRole("listitem").first()).toBeVisible();
    expect(await connections(joined)).toBe(2);
  });
});
