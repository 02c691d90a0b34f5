// `node/acceptance/voice/test_softphone.py` runs each test by its tag. Hana calls, and Mia and Noa have SIP phones.

import { checkScreen, DESKTOP, expect, PHONE } from "./support";
import { phoneControls, STACK_URL, stack, test } from "./support/phone";

type Phone = ReturnType<typeof phoneControls>;
const ON_DESKTOP = { sizes: [DESKTOP] };

test.skip(!STACK_URL, "run `cargo xtask suite voice softphone`");
test.describe.configure({ timeout: 300_000 });

async function answer(phone: Phone) {
  await phone.button("Go online").click();
  await stack("hana.dials", 100);
  await phone.button("Accept").click();
}

/** Checks that Aiko and the users of these SIP phones all hear each other, and nothing else. */
async function talk(aiko: Phone, ...others: string[]) {
  await aiko.hears(...others);
  for (const name of others) await stack(`${name}.hears`, "aiko", ...others.filter((other) => other !== name));
}

test("mute, hold, the keypad and the recording pause @controls", async ({ openPhone }) => {
  const aiko = await openPhone("aiko");
  const { page, panel, press } = aiko;
  await answer(aiko);
  await talk(aiko, "hana");
  await checkScreen(page, "phone");

  await press("Pause recording");
  await press("Keypad");
  for (const key of "11#") await press(key);
  await page.keyboard.insertText("40-9*");
  await expect.poll(() => stack("hana.keys")).toBe("11#409*");
  await checkScreen(page, "phone-keypad", ON_DESKTOP);
  await press("Resume recording");
  await expect(aiko.button("Pause recording")).toBeVisible();

  await page.keyboard.press("Alt+m");
  await stack("hana.hears");
  await aiko.hears("hana");
  await press("Hold");
  await stack("hana.hears", "music");
  await aiko.hears();
  await page.reload();
  await expect(panel).toContainText("Caller on hold");
  await checkScreen(page, "phone-hold", ON_DESKTOP);
  await press("Resume");
  await aiko.hears("hana");
  await stack("hana.hears");
  await press("Unmute");
  await talk(aiko, "hana");

  await press("Hang up");
  await stack("hana.becomes", "idle");
  await expect(panel).toHaveCount(0);
  await aiko.button(/^Finish/).click();
  await expect(aiko.button(/^Finish/)).toHaveCount(0);
});

test("audio devices and call quality @devices", async ({ openPhone }) => {
  const aiko = await openPhone("aiko");
  const { page, panel, press, button } = aiko;
  await aiko.status.click();
  await page.getByRole("menuitem", { name: "Audio settings" }).click();
  await expect(page.getByRole("meter", { name: "Input level" })).toHaveAttribute("aria-valuenow", /^[5-9]\d/);
  await button(/Microphone/).click();
  await aiko.choose("Fake Audio Input 1");
  await button("Test speaker").click();
  await checkScreen(page, "phone-settings", ON_DESKTOP);
  await button("Done").click();

  // All fake microphones play the same file, so only the track's label tells them apart.
  const senders = await page.evaluateHandle(() => {
    const added: RTCRtpSender[] = [];
    const { addTrack } = RTCPeerConnection.prototype;
    RTCPeerConnection.prototype.addTrack = function (...args) {
      const sender = addTrack.apply(this, args);
      added.push(sender);
      return sender;
    };
    return added;
  });
  const microphone = () => senders.evaluate((all) => all.at(-1)?.track?.label);
  const speaker = () =>
    panel
      .locator("audio")
      .evaluate(
        async ({ sinkId }: HTMLAudioElement) =>
          (await navigator.mediaDevices.enumerateDevices()).find(({ deviceId }) => deviceId === sinkId)?.label,
      );
  await answer(aiko);
  await talk(aiko, "hana");
  expect(await microphone()).toBe("Fake Audio Input 1");

  await press("Mute");
  await press("Audio settings");
  await button(/Microphone/).click();
  await aiko.choose("Fake Audio Input 2");
  await button(/Speaker/).click();
  await aiko.choose("Fake Audio Output 2");
  await button("Done").click();
  await expect.poll(microphone).toBe("Fake Audio Input 2");
  await expect.poll(speaker).toBe("Fake Audio Output 2");
  await stack("hana.hears");
  await press("Unmute");
  await talk(aiko, "hana");

  await expect(button(/^Call quality: (Good|Fair)/)).toBeVisible();
  await stack("lose_packets", true);
  await expect(panel).toContainText("Your connection is unstable");
  await press("Call quality: Poor");
  await expect(page.getByRole("dialog")).toContainText(/Packet loss1\d(\.\d)?%/);
  await checkScreen(page, "phone-quality", ON_DESKTOP);
  await stack("lose_packets", false);
  await expect(panel).not.toContainText("Your connection is unstable");
});

test("a blocked microphone, a closed tab and a restart of the bridge @recovery", async ({ openPhone }) => {
  const first = await openPhone("aiko");
  await first.page.evaluate(() => {
    localStorage["kaiwa:audio-settings"] = '{"state":{"microphone":"unplugged","speaker":"unplugged"},"version":0}';
    navigator.mediaDevices.getUserMedia = () => Promise.reject(new DOMException("", "NotAllowedError"));
  });
  await answer(first);
  await expect(first.panel).toContainText("No microphone");
  await stack("hana.hears", "music");
  await first.page.evaluate(() => Reflect.deleteProperty(navigator.mediaDevices, "getUserMedia"));
  await first.panel.getByRole("alert").getByRole("button").click();
  await talk(first, "hana");

  const second = phoneControls(await first.page.context().newPage());
  await second.page.goto(`${first.page.url()}#token=${await stack("token", "aiko")}`);
  await expect(second.panel).toContainText("Audio is in another tab");
  await first.page.close();
  await talk(second, "hana");

  await stack("kill", "bridge");
  await expect(second.panel).toContainText("Reconnecting…");
  await stack("hana.hangs_up");
  await stack("start_bridge", 1);
  await stack("hana.picks_up");
  await talk(second, "hana");
});

test("consultation, conference and warm transfer @transfers", async ({ openPhone }) => {
  const aiko = await openPhone("aiko");
  const { page, panel, press } = aiko;
  await answer(aiko);
  await talk(aiko, "hana");
  const [{ conversation: call }] = await stack("open");
  await stack("sign", "in", "mia", "noa");

  await press("Consult");
  await aiko.choose("mia");
  await expect(panel).toContainText("Ringing…");
  await stack("mia.picks_up");
  await talk(aiko, "mia");
  await stack("hana.hears", "music");
  await checkScreen(page, "phone-consult");
  await press("Merge calls");
  await talk(aiko, "mia", "hana");
  await press("Talk privately");
  await stack("hana.hears", "music");
  await press("Complete transfer");
  await stack("hana.hears", "mia");
  await stack("mia.hears", "hana");
  await expect(panel).toHaveCount(0);

  const invitation = {
    agent: await stack("agent_id", "aiko"),
    role: "consult",
    epoch: (await stack("view", call)).epoch,
  };
  await stack("cluster.ask", "POST", `/v1/conversations/${call}/invitations`, invitation, await stack("token", "mia"));
  await aiko.button("Join").click();
  await talk(aiko, "mia");
  await stack("mia.hangs_up");
  await talk(aiko, "hana");

  await page.setViewportSize(PHONE);
  await press("Conference");
  await aiko.choose("noa");
  await stack("noa.picks_up");
  await talk(aiko, "noa", "hana");
  await press("Minimize");
  await expect(aiko.button("Mute")).toBeHidden();
  await press("Leave call");
  await stack("hana.hears", "noa");
  await stack("noa.hears", "hana");
});

test("a supervisor joins a call on a desk phone @supervision", async ({ openPhone }) => {
  const mia = await openPhone("mia");
  await stack("mia.becomes", "idle");
  await answer(mia);
  await stack("mia.picks_up");
  await expect(mia.panel).toContainText("On your desk phone");
  await stack("hana.hears", "mia");
  await mia.press("Hold");
  await stack("hana.hears", "music");
  await mia.press("Resume");

  const [{ number }] = await stack("open");
  const sue = await openPhone("sue", `/conversations/${number}`);
  await sue.button("Monitor").click();
  const modes = [
    ["Listen", ["hana"], ["mia"]],
    ["Barge in", ["hana", "sue"], ["mia", "sue"]],
    ["Listen", ["hana"], ["mia"]],
    ["Whisper", ["hana", "sue"], ["mia"]],
  ] as const;
  for (const [mode, agentHears, callerHears] of modes) {
    await sue.panel.getByText(mode, { exact: true }).click();
    await sue.hears("hana", "mia");
    await stack("mia.hears", ...agentHears);
    await stack("hana.hears", ...callerHears);
  }
  await checkScreen(sue.page, "phone-supervisor", ON_DESKTOP);
  await checkScreen(mia.page, "phone-desk", ON_DESKTOP);
  await sue.press("Leave call");
  await stack("mia.hears", "hana");
  await mia.press("Hang up");
  await stack("hana.becomes", "idle");
  await stack("mia.becomes", "idle");
});

test("a known customer's call survives two failovers @journey", async ({ openPhone }) => {
  const number = await stack("hana.number");
  const chat = await stack("chat", "hana", "Hana Mori", number, "Where is my teapot?");
  const otherChat = await stack("chat", "ken", "Ken Sato", "+818022220002", "Where is my kettle?");
  const aiko = await openPhone("aiko");
  const { page } = aiko;
  const call = await stack("pass_the_menu");
  expect(await stack("can_read", "agent", "aiko", chat)).toBe(false);

  await aiko.button("Go online").click();
  await expect(aiko.offers).toContainText("May be Hana MoriUnverified");
  await aiko.offers.getByRole("link", { name: /chat|teapot/i }).click();
  await expect(aiko.transcript).toContainText("Where is my teapot?");
  await checkScreen(page, "phone-offer", ON_DESKTOP);
  await aiko.button("Accept").click();
  await talk(aiko, "hana");
  await page.getByRole("region", { name: "Caller ID match" }).getByRole("link").scrollIntoViewIfNeeded();
  await checkScreen(page, "phone-history", ON_DESKTOP);

  // The caller ID informs the agent, but does not make the caller that customer.
  expect((await stack("view", call)).customer).toBe(`unverified:voice:${number}`);
  expect(await stack("can_read", "customer", "hana", call)).toBe(false);
  expect(await stack("can_read", "agent", "aiko", otherChat)).toBe(false);
  expect(await stack("can_read", "agent", "noa", chat)).toBe(false);

  await stack("kill_the_leader_in", call);
  await talk(aiko, "hana");
  await aiko.press("Transfer");
  await aiko.choose("sales");
  await stack("hana.hears", "music");
  await expect(aiko.panel).toHaveCount(0);
  await stack("sign", "in", "noa");
  await stack("noa.picks_up");
  await stack("hana.hears", "noa");
  await stack("noa.hears", "hana");
  expect(await stack("can_read", "agent", "noa", chat)).toBe(true);
  expect(await stack("can_read", "agent", "aiko", chat)).toBe(false);
  await stack("hana.hangs_up");
  await stack("reaches", call, "closed");
});
