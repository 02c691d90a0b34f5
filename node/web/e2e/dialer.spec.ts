// `node/acceptance/voice/test_outbound.py` runs this test. Every dialed number rings Hana's SIP phone.

import { checkScreen, DESKTOP, expect } from "./support";
import { STACK_URL, stack, test } from "./support/phone";

const ON_DESKTOP = { sizes: [DESKTOP] };
const HANA = "+819011110001";

test.skip(!STACK_URL, "run `cargo xtask suite voice outbound`");
test.describe.configure({ timeout: 300_000 });

test("preview dialing, click to call and an external transfer @agent", async ({ openPhone }) => {
  const customer = await stack("add_contact", "Hana Sato", HANA, "aiko");
  await stack(
    "fill",
    { number: "+819011110002", name: "Taro Ito" },
    { number: HANA, name: "Hana Sato", values: { Plan: "Gold", "Ends on": "January 31" } },
  );
  const { page, panel, button, press, choose, hears } = await openPhone("aiko");
  await button("Go online").click();
  await button("Dialer").click();
  await page.getByLabel("Phone number").fill("+44 20 7946 0123");
  await button("Call").click();
  await expect(page.getByText("Calls to this country or number range are not allowed.")).toBeVisible();

  const campaign = page.getByRole("region", { name: "Renewals" });
  await button("Next contact").click();
  await button("Skip").click();
  await expect(campaign).toContainText("Gold");
  await checkScreen(page, "dialer-preview");
  await campaign.getByRole("button", { name: "Call", exact: true }).click();
  await stack("hana.picks_up");
  await hears("hana");
  await stack("hana.hears", "aiko");
  expect(await page.getByText("was assigned to you").count()).toBe(0);
  await checkScreen(page, "dialer-call", ON_DESKTOP);
  await press("Hang up");
  await campaign.getByRole("button", { name: "Outcome" }).click();
  await choose("Call later");
  await checkScreen(page, "dialer-outcome", ON_DESKTOP);
  await button("Save and continue").click();
  await expect(campaign).toContainText("Taro Ito");
  expect((await stack("listed"))[HANA]).toMatchObject({ outcome: "call_later", attempts: 1 });
  await button("Stop dialing").click();
  await expect(button("Next contact")).toBeVisible();

  await page.goto(new URL(`/contacts/${customer}`, page.url()).href);
  await button("Call +81 90 1111 0001").click();
  await checkScreen(page, "click-to-call", ON_DESKTOP);
  await button("Call").click();
  await stack("hana.becomes", "ringing");
  expect(await stack("hana.peer")).toContain("+81312340000");
  const [{ conversation }] = await stack("open");
  await stack("hana.hangs_up");
  await expect(page.getByText("The line is busy.")).toBeVisible();
  await checkScreen(page, "click-to-call-busy", ON_DESKTOP);
  await stack("wraps_up", "aiko", conversation);

  await stack("ken.dials", 100);
  await button("Accept").click();
  await press("Add outside number");
  await page.getByRole("dialog").getByLabel("Phone number").fill("090-1111-0001");
  await button("Call").click();
  await stack("hana.picks_up");
  await hears("hana", "ken");
  await expect(panel).toContainText("Leave to transfer the call.");
  await checkScreen(page, "external-party", ON_DESKTOP);
  await panel.getByRole("button", { name: "Leave" }).click();
  await stack("ken.hears", "hana");
  await stack("hana.hears", "ken");
});
