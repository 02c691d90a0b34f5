// Tests the widget's transcript module without a node.

import { readFileSync } from "node:fs";
import { expect, REPOSITORY, test } from "../support";

const PAGE = `<!doctype html><link rel="stylesheet" href="/web/kaiwa.css">
  <section id="room" class="talk"><div class="transcript"><ol class="entries"></ol></div></section>
  <script type="module">
    import { Transcript } from "/web/transcript.js";
    const list = document.querySelector("ol");
    const make = (n) => Object.assign(document.createElement("li"), { id: "e" + n, className: "entry", textContent: n });
    const transcript = new Transcript(list, { key: String, make });
    window.show = (count) => transcript.show("one", [...Array(count).keys()]);
    window.resize = (px) => ((room.style.height = px + "px"), list.offsetHeight);
    window.entry = (n) => document.getElementById("e" + n);
  </script>`;

// Globals of the page above.
declare const room: HTMLElement;
declare function show(count: number): void;
declare function resize(heightPx: number): void;
declare function entry(index: number): HTMLElement;

test("the transcript follows new entries until the user scrolls up", async ({ page, serve }) => {
  const site = await serve(({ url = "" }) => {
    if (!url.startsWith("/web/")) return { body: PAGE };
    const headers = { "content-type": url.endsWith(".css") ? "text/css" : "text/javascript" };
    return { headers, body: readFileSync(url.replace("/web", `${REPOSITORY}/node/web/assets`)) };
  });
  await page.goto(site);
  const entries = page.locator("li");
  const paint = async (change: () => unknown) => {
    await page.evaluate(change);
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
  };
  const expectEnd = async (when: string, change: () => unknown) => {
    await paint(change);
    const hiddenPx = await entries
      .last()
      .evaluate((last) => last.getBoundingClientRect().bottom - room.getBoundingClientRect().bottom);
    expect(hiddenPx, `the last entry is visible ${when}`).toBeLessThanOrEqual(0);
  };
  const distanceFromTop = (index: number) =>
    page.evaluate((n) => Math.abs(entry(n).getBoundingClientRect().top), index);

  await expectEnd("initially", () => [resize(600), show(20)]);
  await expectEnd("after a keyboard halves the height", () => resize(300));
  await expectEnd("after two resizes in one frame, as when a phone rotates", () => [resize(800), resize(300)]);
  await expectEnd("after an image loads", () => entry(19).style.setProperty("min-height", "200px"));
  await expectEnd("after many entries are added", () => show(1000));

  await paint(() => entry(820).scrollIntoView());
  await paint(() => show(1005));
  expect(await distanceFromTop(820), "new entries keep the position").toBeLessThan(2);
  await paint(() => entry(800).scrollIntoView());
  await expect(entries.first()).toHaveId("e600");
  expect(await distanceFromTop(800), "older entries keep the position").toBeLessThan(2);
  await expectEnd("after scrolling back to the bottom", () => [entry(1004).scrollIntoView(), show(1010)]);

  await paint(() => entry(900).scrollIntoView());
  await paint(() => room.toggleAttribute("hidden"));
  await paint(() => show(1011));
  await expectEnd("after an entry arrived while the transcript was hidden", () => room.toggleAttribute("hidden"));
});
