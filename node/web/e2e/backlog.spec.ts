import { expect, type Schemas, test } from "./support";
import { agentInbox } from "./support/inbox";

const BACKLOG = 5100;
const BATCH = 50;

test.use({ nodes: 1 });

test("views and counts stay exact with a backlog of thousands", async ({ cluster, workspace, sue, open }) => {
  test.slow();
  const start = (n: number) =>
    workspace.customer(`customer-${n}`).post("/v1/conversations", {
      channel: "email",
      message: { text: `Question ${n}.` },
      attributes: n % 10 ? {} : { topic: "billing" },
    });
  for (let first = 0; first < BACKLOG; first += BATCH) {
    await Promise.all(Array.from({ length: BATCH }, (_, offset) => start(first + offset)));
  }
  const counts = async () => {
    const { views } = await sue.get<Schemas["ViewList"]>("/v1/views");
    return Object.fromEntries(views.map(({ name, count }) => [name, count]));
  };
  await expect
    .poll(counts, { timeout: 120_000 })
    .toMatchObject({ Mine: 0, Unassigned: BACKLOG, Billing: BACKLOG / 10 });
  const metrics = await cluster.adminOf(cluster.running).get<string>("/metrics");
  expect(metrics).toMatch(/^kaiwa_inbox_scans_total\{.*"table".*\} 1$/m);

  const page = await open(sue, "/inbox/unassigned");
  const { rows } = agentInbox(page);
  await expect(rows.first()).toContainText("Question");
  const email = await workspace.email({ subject: "Cracked lid", text: "Can you replace it?" });
  await expect(rows.first()).toContainText("Cracked lid");
  await sue.update(email.id, { assignee: await sue.id() });
  await expect(rows.first()).toContainText("Question");

  await page.getByRole("checkbox", { name: "Select all" }).press("Space");
  await page.getByRole("toolbar", { name: "Bulk actions" }).getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: "Mark as spam" }).click();
  await expect.poll(counts).toMatchObject({ Mine: 1, Unassigned: BACKLOG - 50, All: BACKLOG - 49 });
});

test("a list continues after the 500 rows that are watched, without a gap", async ({ workspace, sue, open }) => {
  const start = (n: number) =>
    workspace.customer(`customer-${n}`).post("/v1/conversations", { channel: "email", message: { text: `Q ${n}.` } });
  for (let first = 0; first < 560; first += 40) {
    await Promise.all(Array.from({ length: 40 }, (_, offset) => start(first + offset)));
  }
  const page = await open(sue, "/inbox/all");
  const last = page.getByRole("list", { name: "Conversations", exact: true }).getByRole("listitem").last();
  await agentInbox(page).rows.first().hover();
  await expect(async () => {
    await page.mouse.wheel(0, 50_000);
    await expect(last).toHaveAttribute("aria-setsize", "560", { timeout: 300 });
  }).toPass();
  await start(560);
  await expect(last).toHaveAttribute("aria-setsize", "561");
});
