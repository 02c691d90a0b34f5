import { readFileSync } from "node:fs";
import { checkScreen, expect, PHONE, test } from "./support";
import { frameOverflow, newsletter, PIXEL, REMOTE_IMAGES } from "./support/emails";
import { agentInbox } from "./support/inbox";

test("HTML runs no script, and makes no request until images are asked for", async ({
  workspace,
  mia,
  open,
  serve,
}) => {
  const requests = new Set<string | undefined>();
  const origin = await serve(({ url, headers }) => {
    // Chromium sends the origin with CSS images, despite the frame's `no-referrer` policy.
    const tolerated = url === "/sheet" || url === "/style" ? `${workspace.url}/` : undefined;
    requests.add(headers.referer && headers.referer !== tolerated ? `${url} from ${headers.referer}` : url);
    return { json: {} };
  });
  const ui = agentInbox(await open(mia, (await workspace.email(newsletter(origin))).path));
  const frame = ui.log.frameLocator("iframe");
  await expect(frame.getByRole("heading")).toHaveCSS("color", "rgb(0, 100, 0)");
  await expect(frame.getByAltText("Logo")).toHaveJSProperty("naturalWidth", 1);

  await test.step("the frame holds even if markup passes the sanitizer", async () => {
    const title = await ui.log.locator("iframe").evaluate(async (element: HTMLIFrameElement, src) => {
      const page = element.contentDocument as Document;
      page.head.append(Object.assign(page.createElement("script"), { text: "document.title = 'ran'" }));
      const image = Object.assign(page.createElement("img"), { src });
      await image.decode().catch(() => {});
      return page.title;
    }, `${origin}/unsanitized`);
    expect(title).toBe("Email");
  });
  expect([...requests]).toEqual([]);

  await ui.button("Show images").click();
  await expect.poll(() => [...requests].sort()).toEqual(REMOTE_IMAGES);
  const opened = ui.page.context().waitForEvent("page");
  await frame.getByRole("link", { name: "Order" }).click();
  await expect(await opened).toHaveURL(`${origin}/order`);
  expect(await (await opened).evaluate(() => opener)).toBeNull();
});

test("a long, wide email opens at its top, fits, and keeps shortcuts working", async ({ workspace, mia, open }) => {
  const ui = agentInbox(await open(mia, (await workspace.email(newsletter("https://shop.example"))).path));
  const frame = ui.log.frameLocator("iframe");
  await expect(frame.getByRole("heading")).toBeVisible();
  await expect(ui.log.getByText("paula.marsh@example.org")).toBeInViewport();
  await checkScreen(ui.page, "email-html");

  await expect(frame.getByText("Any news?")).toBeHidden();
  await ui.button("Quoted text").scrollIntoViewIfNeeded();
  const top = async () => Math.round((await ui.log.getByRole("article").boundingBox())?.y ?? Number.NaN);
  const before = await top();
  await ui.button("Quoted text").click();
  await expect(frame.getByText("Any news?")).toBeVisible();
  await expect.poll(async () => Math.abs((await top()) - before)).toBeLessThanOrEqual(1);

  await frame.getByText("Tea 39").click();
  await ui.keys.press("n");
  await expect(ui.editor("Note")).toBeFocused();

  await ui.page.setViewportSize(PHONE);
  await expect.poll(() => ui.page.evaluate(frameOverflow)).toBe(0);
  await ui.button("Message actions").click();
  await ui.page.getByRole("menuitem", { name: "Show plain text" }).click();
  await expect(ui.log.locator("iframe")).toHaveCount(0);
  await expect(ui.log).toContainText(/Price list.*logo\.png/s);
});

test("black text is light in dark mode, and text replaces a frame that fails", async ({ workspace, mia, open }) => {
  const { path } = await workspace.email({ subject: "Lid", html: '<p style="color: #000">It is cracked.</p>' });
  const ui = agentInbox(await open(mia, path, { colorScheme: "dark" }));
  await expect(ui.log.frameLocator("iframe").getByText("cracked")).toHaveCSS("color", /^oklch\(0\.95 /);
  await ui.page.route("**/email-frame", (route) =>
    route.fulfill({ status: 502, contentType: "text/html", body: "No" }),
  );
  await ui.page.reload();
  await expect(ui.log).toContainText(/It is cracked.\s*The formatted version could not be loaded/);
});

test("one card holds the recipients, the attachments and the original", async ({ workspace, mia, open }) => {
  const attached =
    "From: Parcel Post <no-reply@parcels.example>\r\nSubject: Damage report\r\n\r\nThe box was dropped.\r\n";
  const { path } = await workspace.email({
    subject: "Broken teapot",
    text: "The lid arrived cracked.",
    cc: "Tom Reed <tom@example.org>",
    attachments: [
      { filename: "lid.png", content: PIXEL },
      { filename: "order.csv", content: "teapot,1" },
      { filename: "report.eml", content: attached, contentType: "message/rfc822" },
    ],
  });
  const ui = agentInbox(await open(mia, path));
  const card = ui.log.getByRole("article");
  await expect(card.getByRole("listitem")).toHaveText([/lid\.png/, /order\.csv/, /report\.eml/]);
  await expect(card).toHaveCount(1);
  await expect(ui.rows).toContainText("The lid arrived cracked.");
  await expect(ui.page.getByText("mail.eml")).toHaveCount(0);
  await card.getByRole("button", { name: "Cc: Tom Reed" }).click();
  await expect(card).toContainText(/Tom Reed <tom@example.org>.*DMARC: pass/);
  await card.getByRole("button", { name: "report.eml" }).click();
  await expect(card).toContainText(/Parcel Post no-reply@parcels.example.*Damage report.*The box was dropped/);
  await checkScreen(ui.page, "email-card");

  await ui.button("Message actions").click();
  const download = ui.page.waitForEvent("download");
  await ui.page.getByRole("menuitem", { name: "Download original email" }).click();
  expect(readFileSync(await (await download).path(), "utf8")).toContain("Subject: Broken teapot");

  await card.getByRole("button", { name: "Reply all" }).click();
  await expect(ui.editor()).toBeFocused();
  await ui.send("A new lid ships today.");
  await workspace.mailbox.receive("tom@example.org", "A new lid");
  await expect(card.last()).toContainText(/Mia Berg.*Cc: Tom Reed.*A new lid ships today.*Sent/s);
  await expect(card.last()).toBeInViewport();
});

test("a forged form submission says so, and a very long text is complete", async ({ workspace, mia, open }) => {
  const { path } = await workspace.email({
    name: "Contact form",
    replyTo: "Ann Lee <ann@example.net>",
    subject: "Crash log",
    text: `${"One line of a very long log file that a customer pasted.\n".repeat(2500)}The last line.`,
    headers: { "Authentication-Results": "mx.test; dmarc=fail header.from=example.org" },
  });
  const ui = agentInbox(await open(mia, path));
  await expect(ui.log).toContainText("The last line.");
  await expect(ui.log.getByText("Sent on behalf of Ann Lee <ann@example.net>")).toBeInViewport();
  await expect(ui.log.getByRole("status")).toContainText("failed authentication");
  await checkScreen(ui.page, "email-forged");
});

test("a thread marks automatic replies, new subjects and side conversations", async ({ workspace, mia, open }) => {
  const { id, path, from } = await workspace.email({ subject: "Late order", text: "Where is it?" });
  const ui = agentInbox(await open(mia, path));
  const card = (text: string) => ui.log.getByRole("article").filter({ hasText: text });
  await ui.send("I will ask.");
  const inReplyTo = (await workspace.mailbox.receive(from, "I will ask")).messageId;
  const headers = { "Auto-Submitted": "auto-replied" };
  await workspace.deliverEmail({ subject: "Out of office", text: "Back on Monday.", inReplyTo, headers });
  await expect(card("Back on Monday")).toContainText("Automatic reply");
  await workspace.deliverEmail({ subject: "Now urgent", text: "Please hurry.", inReplyTo });
  await expect(card("Please hurry")).toContainText("Now urgent");
  await expect(card("I will ask")).not.toContainText("Late order");

  const depot = "depot@parcels.example";
  await mia.post(`/v1/conversations/${id}/emails`, {
    mode: "side",
    to: [{ address: depot }],
    body: { text: "Seen it?" },
  });
  const { messageId } = await workspace.mailbox.receive(depot, "Seen it?");
  await workspace.deliverEmail({
    name: "Depot",
    from: depot,
    subject: "Re: Late order",
    text: "Found.",
    inReplyTo: messageId,
  });
  for (const text of ["Seen it?", "Found."])
    await expect(card(text)).toContainText("Side conversation, hidden from the customer");
  await checkScreen(ui.page, "email-thread");
  await card("Found.").getByRole("button", { name: "Reply in side conversation" }).click();
  await expect(ui.editor("Side conversation")).toBeFocused();
  await ui.keys.insertText("Thank you.");
  await ui.keys.press("Control+Enter");
  expect((await workspace.mailbox.receive(depot, "Thank you.")).recipients).toEqual([depot]);
});

test("a reply to a third party goes only to them", async ({ workspace, mia, open }) => {
  const tom = "tom@example.org";
  const { path, messageId } = await workspace.email({ subject: "Order", text: "Twelve tins.", cc: tom });
  await workspace.deliverEmail({
    name: "Tom",
    from: tom,
    subject: "Re: Order",
    text: "Bill me.",
    inReplyTo: messageId,
  });
  const ui = agentInbox(await open(mia, path));
  await ui.log.getByRole("article").filter({ hasText: "Bill me." }).getByRole("button", { name: "Reply" }).click();
  await expect(ui.editor("Side conversation")).toBeFocused();
  await ui.keys.insertText("We will.");
  await ui.keys.press("Control+Enter");
  const sent = await workspace.mailbox.receive(tom, "We will.");
  expect(sent.recipients).toEqual([tom]);
  expect(sent.text).not.toContain("Twelve tins");
});

test("a rejected email shows the reason, and can be sent again", async ({ workspace, mia, open }) => {
  const { path } = await workspace.email({ from: "bounce@example.org", subject: "Invoice", text: "A copy, please." });
  const ui = agentInbox(await open(mia, path));
  await ui.send("Here it is.");
  await expect(ui.log.getByRole("alert")).toContainText(/Not delivered.*No such user/, { timeout: 30_000 });
  await checkScreen(ui.page, "email-bounce");
  await ui.button("Send again").click();
  await expect(ui.log.getByRole("alert")).toHaveCount(2);
});

test("a refused Cc address is not reported as a failure to reach the customer", async ({ workspace, mia, open }) => {
  const { id, from } = await workspace.email({ subject: "Invoice", text: "A copy, please." });
  await mia.update(id, { assignee: await mia.id() });
  await mia.useNotifications();
  const page = await open(mia);
  await expect(page.getByText("Paula Marsh").first()).toBeVisible();
  const recipients = { to: [{ address: from }], cc: [{ address: "bounce@example.org" }] };
  await mia.post(`/v1/conversations/${id}/emails`, { ...recipients, body: { text: "Here it is." } });
  await workspace.mailbox.receive(from, "Here it is.");
  await expect(page.getByText("A message was not delivered").first()).toBeVisible();
  await expect(page.getByText(/bounce@example.org.*No such user/).first()).toBeVisible();
});

test("redacted text leaves an open HTML email", async ({ workspace, ada, open }) => {
  const { path } = await workspace.email({ subject: "Login hunter2", html: "<p>My password is <b>hunter2</b>.</p>" });
  const ui = agentInbox(await open(ada, path, { account: true }));
  await expect(ui.log.frameLocator("iframe").getByText("hunter2")).toBeVisible();
  await ui.log.getByRole("button", { name: "To:" }).click();
  await ui.button("Message actions").click();
  await ui.page.getByRole("menuitem", { name: "Redact" }).click();
  await ui.dialog.getByRole("textbox").fill("hunter2");
  await ui.submit("Redact");
  await expect(ui.log).toContainText("My password is [redacted]");
  await expect(ui.log).not.toContainText("hunter2");
  await expect(ui.log.locator("iframe")).toHaveCount(0);
  await ui.page.reload();
  await expect(ui.log.getByRole("article")).toHaveText([/My password is \[redacted]/]);
});

test("quarantined email shows its reason, and is released singly and in bulk", async ({ workspace, mia, open }) => {
  for (const name of ["Ann Lee", "Bo Chen", "Cy Diaz"])
    await workspace.deliverEmail({
      name,
      subject: `Offer by ${name}`,
      text: "Cheap tins",
      headers: { "X-Spam-Flag": "YES" },
    });
  const ui = agentInbox(await open(mia));
  await ui.page.getByRole("link", { name: "Quarantine 3" }).click();
  await expect(ui.rows).toHaveText(Array(3).fill(/Suspected spam/));
  await ui.select("Ann Lee");
  await expect(ui.pane).toContainText("Your mail server marked this email as spam.");
  await expect(ui.log).toContainText("Cheap tins");
  await checkScreen(ui.page, "quarantine");
  await ui.button("Release").click();
  await expect(ui.rows).toHaveCount(2);
  for (const name of ["Bo Chen", "Cy Diaz"]) await ui.page.getByRole("checkbox", { name }).check();
  await ui.page.getByRole("toolbar").getByRole("button", { name: "Release" }).click();
  await expect(ui.page.getByText("Nothing in quarantine")).toBeVisible();
  await expect(ui.page.getByRole("link", { name: "Unassigned 3" })).toBeVisible();
});
