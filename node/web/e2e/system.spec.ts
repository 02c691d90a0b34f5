import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkScreen, DESKTOP, expect, type Page, test } from "./support";
import { press } from "./support/auth";
import { Cluster } from "./support/cluster";
import { dashboard } from "./support/live";

const goTo = (page: Page, name: string) => page.getByRole("link", { name, exact: true }).click();

test("an operator initializes a cluster, and sees nodes fail", async ({ page }) => {
  const cluster = new Cluster();
  try {
    await cluster.startNodes(3);
    const { stat, row } = dashboard(page);
    expect((await fetch(`${cluster.running.url}/system`)).status, "on the public port").toBe(404);
    await page.goto(cluster.running.adminUrl);
    await page.getByLabel("Admin API key").fill(randomBytes(32).toString("hex"));
    await press(page, "Sign in");
    await expect(page.getByRole("alert")).toContainText("did not accept the key");
    await checkScreen(page, "system-sign-in", { sizes: [DESKTOP] });
    await page.getByLabel("Admin API key").fill(cluster.adminKey);
    await press(page, "Sign in");

    const members = cluster.nodes.map(({ id, clusterAddress }) => `${id}=${clusterAddress}`);
    await page.getByRole("textbox", { name: "Nodes" }).fill(members.join("\n"));
    await checkScreen(page, "system-init", { sizes: [DESKTOP] });
    await press(page, "Initialize cluster");
    await expect(stat("Nodes online")).toHaveText("3 of 3", { timeout: 30_000 });
    await expect(row("Shards", "Shard 1")).toContainText("Healthy");
    await expect(stat("Last backup")).toHaveText("Never");
    const state = (id: number) => row("Nodes", `Node ${id}`).getByRole("cell").first();
    for (const { id } of cluster.nodes) await expect(state(id)).toHaveText("Healthy", { timeout: 30_000 });

    await cluster.node(3).kill();
    await page.reload();
    await expect(state(3)).toHaveText("Down", { timeout: 30_000 });
    await expect(stat("Nodes online")).toHaveText("2 of 3");
    for (const id of [1, 2]) await expect(state(id)).toHaveText("Healthy", { timeout: 30_000 });
    await expect(row("Shards", "Shard 1")).toContainText("Degraded");
    await checkScreen(page, "system-cluster");

    await cluster.node(2).kill();
    await expect(state(1)).toHaveText("No leader Metadata, Shard 1", { timeout: 30_000 });
    await expect(state(2)).toHaveText("Down");
    await checkScreen(page, "system-cluster-no-quorum");

    rmSync(join(cluster.directory, "node-2"), { recursive: true });
    await cluster.node(2).start("/livez");
    await expect(state(2)).toContainText(/^Repairing.*no data$/, { timeout: 30_000 });
    await checkScreen(page, "system-cluster-wiped", { sizes: [DESKTOP] });

    await press(page, "Sign out");
    expect(await page.evaluate(() => JSON.stringify([sessionStorage, localStorage]))).not.toContain(cluster.adminKey);
  } finally {
    await cluster.stop();
  }
});

test.describe(() => {
  test.use({ nodes: 1 });

  test("an operator manages workspaces, and checks backups, the archive and the index", async ({
    cluster,
    workspace,
    ada,
    page,
    directory,
  }) => {
    const { row, panel } = dashboard(page);
    async function takeToken(kind: string) {
      const link = await page.getByRole("dialog").locator("code").innerText();
      await press(page, "Done");
      expect(new URL(link).origin).toBe(workspace.url);
      return new URLSearchParams(new URL(link).hash.slice(1)).get(kind);
    }
    await workspace.createAccount(ada);
    await workspace.chat("Ann Lee", "Hello?");
    await page.goto(`${cluster.running.adminUrl}/system/workspaces#token=${cluster.adminKey}`);

    await test.step("create a workspace with its owner's invitation", async () => {
      await press(page, "New workspace");
      await page.getByLabel("Name").fill(workspace.name);
      await expect(page.getByText("Another workspace has this name.")).toBeVisible();
      await page.getByLabel("Name").fill("Nord Bikes");
      await press(page, "Create");
      await expect(page.getByRole("dialog", { name: "Share this link" })).toBeVisible();
      await checkScreen(page, "system-workspaces");
      const owner = { name: "Nils", email: "nils@nord.test", password: "quiet harbor 81 lantern" };
      await ada.post("/v1/invitations/accept", { ...owner, token: await takeToken("invitation") });
      await goTo(page, "Nord Bikes");
      await expect(row("Members", "Nils").getByRole("cell")).toHaveText([owner.email, "Owner", "Active", ""]);
      await press(page, "Rename");
      await page.getByRole("textbox", { name: "Name" }).fill("Nord Cycles");
      await press(page, "Save");
      await expect(page.getByRole("heading", { level: 1 })).toHaveText("Nord Cycles");
    });

    await test.step("restore access to a workspace", async () => {
      await goTo(page, "Workspaces");
      await goTo(page, workspace.name);
      await press(page, "Actions for Ada Novak");
      await page.getByRole("menuitem", { name: "Reset password" }).click();
      await press(page, "Confirm");
      expect(await takeToken("reset")).toBeTruthy();
      await press(page, "Invite an owner");
      await page.getByLabel("Email").fill("olga@hana.test");
      await page.getByLabel("Name").fill("Olga Lind");
      await page.keyboard.press("Enter");
      expect(await takeToken("invitation")).toBeTruthy();
      await expect(row("Members", "Olga Lind")).toContainText("Invited");
      await checkScreen(page, "system-workspace");
    });

    await cluster.cli("backup", "create", join(directory, "backup"));
    writeFileSync(join(directory, "file"), "");
    await expect(cluster.cli("backup", "create", join(directory, "file"))).rejects.toThrow();
    await goTo(page, "Backups");
    await expect(panel("Recent runs").locator("tbody tr")).toContainText(["Failed", "Succeeded"]);
    await checkScreen(page, "system-backups", { sizes: [DESKTOP] });

    await goTo(page, "Archive");
    await press(page, "Verify and repair");
    await expect(page.getByText("Verification started")).toBeVisible();
    await expect(row("Nodes", "Node 1")).toContainText("Healthy");
    await checkScreen(page, "system-archive", { sizes: [DESKTOP] });

    await goTo(page, "Search index");
    await press(row("Workspaces", workspace.name), "Rebuild");
    const rebuild = page.waitForResponse("**/search-index/rebuild");
    await press(page.getByRole("alertdialog", { name: "Rebuild" }), "Rebuild");
    expect((await rebuild).status()).toBe(202);
    await page.reload();
    await expect(row("Workspaces", workspace.name).getByRole("cell")).toHaveText([
      "Up to date",
      "Node 1",
      "1",
      /\d/,
      "Rebuild",
    ]);
    await checkScreen(page, "system-index", { sizes: [DESKTOP] });
  });
});
