// `node/acceptance/voice/test_admin_pages.py` runs this test. Hana's phone stands in for the carrier.

import { checkScreen, DESKTOP, expect } from "./support";
import { flowBuilder } from "./support/builder";
import { STACK_URL, stack, test } from "./support/phone";
import { toneFile } from "./support/playback";

test.skip(!STACK_URL, "run `cargo xtask suite voice admin_pages`");

test("an administrator tests a line and publishes an IVR that a caller hears @setup", async ({ page, directory }) => {
  test.slow();
  const { origin, ...data } = await stack("create_administrator");
  await expect(await page.request.post(`${origin}/v1/login/password`, { data, headers: { origin } })).toBeOK();
  await page.goto(`${origin}/settings/phone-lines/edit?name=main&setup=test`);
  const { button, field, ...builder } = flowBuilder(page);
  const health = page.getByRole("region", { name: "Health" });
  const result = page.getByRole("region", { name: "Test call" });

  await test.step("test calls", async () => {
    await stack("hana.becomes", "idle");
    await expect(health).toContainText("Media relay (rtpengine)Healthy");
    await field("Phone number or SIP phone").fill("nobody");
    await button("Call").click();
    await expect(result).toContainText(/The call failed \(SIP 4\d\d\)/);
    await field("Phone number or SIP phone").fill("090-1111-0001");
    await button("Call").click();
    await expect(result).toContainText("Ringing");
    await stack("hana.picks_up");
    await stack("hana.hears", "hana");
    await stack("hana.press", "sndcode", "5");
    await expect(result).toContainText(/audio arrived.*Keys received: 5/);
    await checkScreen(page, "line-test");
  });

  await test.step("IVR", async () => {
    await page.goto(`${origin}/automation/ivr`);
    await builder.create("Phone menu", "Front desk");
    await builder.edit("Billing");
    await builder.choose("Queue", "sales");
    await builder.edit("Main menu");
    await button("New recording").click();
    const file = toneFile(directory, "menu.wav", await stack("menu_tone"), { rate: 44_100 });
    await page.getByRole("dialog").locator("input[type=file]").setInputFiles(file);
    await button("Save").click();
    await builder.publish();
    await stack("reaches_sales_with_key", "2");
  });

  await test.step("an outage", async () => {
    await page.goto(`${origin}/settings/phone-lines/edit?name=main`);
    await stack("kill", "rtpengine");
    await expect(health).toContainText("rtpengine does not respond");
    await checkScreen(page, "line-outage", { sizes: [DESKTOP] });
  });
});
