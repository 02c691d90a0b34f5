import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkScreen, DESKTOP, expect, type Page, type Schemas, test } from "./support";
import { fromMenu } from "./support/auth";
import { flowBuilder } from "./support/builder";
import { fakeMedia, writeTone } from "./support/media";
import { speechReply, toneFile, watchPlayback } from "./support/playback";
import { deleteItem } from "./support/settings";

const IVR = "/automation/ivr";
const MICROPHONE = join(tmpdir(), `kaiwa-ivr-${process.pid}.wav`);
const desktop = { sizes: [DESKTOP] };

test.use({
  launchOptions: fakeMedia(MICROPHONE),
  tenantExtra: `voice_line = [{ name = "Tokyo", secret = "provider", country = "JP", bridge_url = "http://127.0.0.1:9" }]`,
});
test.beforeAll(() => writeTone(MICROPHONE, 400));
test.afterAll(() => rmSync(MICROPHONE));

function ivrBuilder(page: Page) {
  const builder = flowBuilder(page);
  return {
    ...builder,
    log: page.getByRole("log", { name: "Preview" }),
    upload: page.getByRole("dialog").locator("input[type=file]"),
    async call() {
      await page.getByRole("tab", { name: "Preview" }).click();
      await builder.button("Start call").click();
    },
  };
}

test("a phone menu is built from the template, heard in the preview and published", async ({
  workspace,
  ada,
  open,
  serve,
  directory,
}) => {
  test.slow();
  const speech = await serve(() => speechReply(directory, 900));
  await workspace.load(`llm_provider = [{ name = "voice", url = "${speech}", model = "tts" }]
    voice_line = [{ name = "Tokyo", speak_with = "voice" }]`);
  const page = await open(ada, IVR, { account: true });
  const { step, button, link, log, upload, ...builder } = ivrBuilder(page);
  await expect(page.getByRole("link", { name: "Phone menu" })).toBeVisible();
  const hears = await watchPlayback(page);
  await checkScreen(page, "ivr-gallery", desktop);
  await builder.create("Phone menu", "Front desk");
  await expect(step("Start")).toContainText("Incoming call to Tokyo");
  await builder.edit("Billing");
  await builder.choose("Queue", "Billing");

  await test.step("a recording replaces synthesized speech", async () => {
    await builder.edit("Main menu");
    await button("Listen to the prompt").click();
    await hears(900);
    await button("Stop playing").click();
    await hears();
    await button("New recording").click();
    await upload.setInputFiles(toneFile(directory, "Main menu.wav", 600, { rate: 44_100 }));
    await expect(page.getByRole("dialog")).toContainText("0:10");
    await checkScreen(page, "ivr-upload", desktop);
    await button("Save").click();
    await expect(button("Recording")).toHaveText("main-menu");
    await builder.saved();
    await checkScreen(page, "ivr-builder");
  });

  await test.step("preview", async () => {
    await builder.call();
    await expect(step("Main menu")).toHaveAttribute("aria-current", "step");
    await hears(600);
    await button("7").click();
    await expect(log).toContainText(/press 2.*7.*press 2/s);
    await checkScreen(page, "ivr-preview");
    await button("2").click();
    await expect(log).toContainText("Sent to the queue · Billing");
    await hears();
    await page.getByText("Outside business hours").click();
    await builder.call();
    await expect(log).toContainText(/We are closed.*Sent to voicemail/s);
    await hears(900);
    await builder.edit("Start");
    await hears();
  });

  const line = () => workspace.admin.get("/resources/voice_line/Tokyo");
  expect(await line()).not.toHaveProperty("resource.ivr");
  await builder.publish();
  expect(await line()).toMatchObject({ resource: { ivr: { flow: "Front desk" }, speak_with: "voice" } });
  await link("Back").click();
  await expect(page.getByRole("row", { name: "Front desk" })).toHaveText("Front deskTokyoLive");
  await checkScreen(page, "ivr-list");
  await link("Bots").click();
  await expect(page.getByRole("link", { name: "Qualify leads" })).toBeVisible();
});

test("sensitive digits reach only the lookup, and silence leads to a text message", async ({
  workspace,
  ada,
  open,
  serve,
}) => {
  test.slow();
  const requests: unknown[] = [];
  const bank = await serve(({ url }) => void requests.push(url));
  const page = await open(ada, IVR, { account: true });
  const { step, field, button, log, ...builder } = ivrBuilder(page);
  await builder.create("Greeting only", "Bank");
  await expect(step("Play prompt 1").getByRole("img")).toHaveAccessibleName(/no text-to-speech/);
  await builder.output("Play prompt 1").click();
  await checkScreen(page, "ivr-steps", desktop);
  await builder.menuItem("Collect input").click();
  await field("Prompt").fill("Enter your PIN.");
  await field("Save answer as").fill("pin");
  await page.getByText("Sensitive, such as").click();
  await checkScreen(page, "ivr-digits", desktop);
  await builder.add("HTTP request", "Collect input 3");
  await field("URL").fill(`${bank}/{{ phone }}/{{ sensitive.pin }}`);
  await builder.add("Send text message", "HTTP request 4", "Failure");
  await field("Message").fill("Reply here to chat.");
  await builder.choose("Send from", "SMS");
  await builder.add("Hang up", "Send text message 5", "Success");
  await button("Publish").click();
  await expect(field("Allowed number prefixes")).toBeFocused();
  await field("Allowed number prefixes").fill("+8190");
  await checkScreen(page, "ivr-text-message", desktop);
  await builder.edit("Collect input 3");
  await button("No input").click();
  await page.getByRole("option", { name: "Send text message 5" }).click();
  await page.getByText("Advanced settings").click();
  await page.getByRole("spinbutton", { name: "Attempts" }).fill("1");

  await builder.call();
  await expect(log).toContainText("Enter your PIN.");
  await page.keyboard.type("739155#");
  await expect(log).toContainText(/••••••.*Sent to the queue/s);
  expect(requests).toEqual(["/%2B12025550100/739155"]);
  await expect(page.getByRole("main")).not.toContainText("739155");
  await builder.call();
  await button("Let it time out").click();
  await expect(log).toContainText(/No input.*Reply here to chat.*Call ended/s);
  await builder.publish();
  expect(await workspace.admin.get("/resources/flow/Bank")).toHaveProperty("resource.steps.1.input.sensitive", true);
});

test("options keep their keys, and a long wait offers a callback", async ({ ada, open }) => {
  const page = await open(ada, IVR, { account: true });
  const { step, field, button, group, option, log, ...builder } = ivrBuilder(page);
  await builder.create("Callback offer", "Busy hours");
  await builder.edit("Long wait?");
  await checkScreen(page, "ivr-condition", desktop);
  await expect(field("Value")).toHaveValue("2");
  await builder.edit("Offer a callback");
  await group("Option 1").getByRole("button", { name: "Key" }).click();
  await option("2").click();
  await expect(step("Offer a callback")).toContainText(/2 · Call back.*1 · Wait/);
  await fromMenu(page, "Actions for Option 2", "Remove");
  await page.getByText("Also accept spoken answers").click();
  await builder.call();
  await button("2").click();
  await expect(log).toContainText(/Announces position.*Callback requested/s);
  await builder.call();
  await field("Type what the caller says").fill("call back");
  await button("Send").click();
  await expect(log).toContainText("Callback requested");
});

test("an IVR takes over one number, and can be deleted once it answers none", async ({ workspace, ada, open }) => {
  await workspace.load(`flow = [{ name = "Old", voice = true, steps = [{ handoff = {} }] }, { name = "Sale", voice = true, steps = [{ end = {} }] }]
    voice_line = [{ name = "Tokyo", ivr = { flow = "Old" } }]`);
  const ivr = async () =>
    (await workspace.admin.get<{ resource: Schemas["VoiceLine"] }>("/resources/voice_line/Tokyo")).resource.ivr;
  const page = await open(ada, `${IVR}/edit?name=Sale`, { account: true });
  const { button, field, link, publish } = ivrBuilder(page);
  await button("Add a line or number").click();
  await expect(page.getByText("“Old” answers Tokyo now")).toBeVisible();
  await checkScreen(page, "ivr-numbers", desktop);
  await field("Dialed number").fill("03-1234-5678");
  await expect(page.getByText("Include the country code")).toBeVisible();
  await field("Dialed number").fill("+81 3-1234-5678");
  await publish();
  expect(await ivr()).toEqual({ flow: "Old", numbers: { "+81312345678": "Sale" } });
  await fromMenu(page, "More actions", "Delete");
  await expect(page.getByRole("alertdialog", { name: "Delete" })).toContainText("Used by 1 phone line");
  await button("Cancel").click();
  await button("Remove Number 1").click();
  await publish();
  expect(await ivr()).toEqual({ flow: "Old" });
  await deleteItem(page);
  await expect(link("Old")).toBeVisible();
  await expect(link("Sale")).toHaveCount(0);
});

test("a recording is checked, recorded, replaced and deleted", async ({ workspace, ada, open, directory }) => {
  await workspace.load(`flow = [{ name = "Menu", voice = true, steps = [{ play = { en = "welcome" } }] }]`);
  const page = await open(ada, `${IVR}/recordings`, { account: true });
  const { button, field, upload } = ivrBuilder(page);
  const row = page.getByRole("row", { name: "welcome" });
  await button("New recording").click();
  const hears = await watchPlayback(page);
  await upload.setInputFiles({ name: "notes.mp3", mimeType: "audio/mpeg", buffer: Buffer.from("Not audio") });
  await expect(page.getByText("could not be read")).toBeVisible();
  await upload.setInputFiles(toneFile(directory, "long.wav", 500, { seconds: 121 }));
  await expect(page.getByText("longer than 2 minutes")).toBeVisible();
  await expect(button("Save")).toBeDisabled();
  await button("Record").click();
  await field("Name").fill("welcome");
  await expect(page.getByRole("timer")).toHaveText(/0:(0[2-9]|[1-5])/);
  await button("Stop recording").click();
  await button("Save").click();
  await expect(row).toContainText(/Menu0:(?!00)/);

  await fromMenu(page, "Actions for welcome", "Replace audio");
  await upload.setInputFiles(toneFile(directory, "longest.wav", 700, { seconds: 120 }));
  await button("Save").click();
  await expect(row).toContainText("2:00");
  await button("Play welcome").click();
  await hears(700);
  await checkScreen(page, "ivr-recordings");
  await fromMenu(page, "Actions for welcome", "Rename");
  await field("Name").fill("ご挨拶");
  await button("Rename").click();
  await fromMenu(page, "Actions for ご挨拶", "Delete");
  await expect(button("Delete")).toBeDisabled();
  await workspace.admin.delete("/resources/flow/Menu");
  await page.reload();
  await fromMenu(page, "Actions for ご挨拶", "Delete");
  await button("Delete").click();
  await expect.poll(() => workspace.admin.get("/ivr-recordings")).toEqual({ recordings: [] });
});

test("the builder speaks Japanese", async ({ ada, open }) => {
  const page = await open(ada, `${IVR}/new?template=phone-menu`, { account: true, locale: "ja-JP" });
  const { field, group } = ivrBuilder(page);
  await field("名前").fill("代表電話");
  await page.keyboard.press("Enter");
  await group("メインメニュー").press("Enter");
  await expect(field("ガイダンス")).toHaveValue(/お電話ありがとうございます/);
  await checkScreen(page, "ivr-japanese", desktop);
});
