// Tests the admin console, from `kaiwa start` to the first chat and through common administration tasks. Saved settings
// are verified through the API. Prints the clicks and seconds that each task takes.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { Chrome } from "./chrome.mjs";
import { IN_WIDGET, makeItNoon, options, play, rest, shot, soon } from "./scene.mjs";

const field = (path) => `[name='${path}']`;

makeItNoon();
await play("administrator", async (scene) => {
  const { cluster } = scene;
  const began = Date.now();
  const link = await cluster.startAlone(options.kaiwa, scene.folder, { KAIWA_EGRESS__ALLOW: "127.0.0.1" }); // for the webhook receiver
  assert.doesNotMatch(await (await fetch(`${cluster.api}/admin`)).text(), /<form/, "the public port must not ask for the operator's key");
  const ada = await scene.open(link.replace("#", "?page=guide#"));
  const does = (what, work) => scene.task("administrator", ada, what, work);
  const settled = () => ada.has("the page is ready", `!${ada.$("main")}.inert`);
  const goes = (page) => ada.hits("nav a", page).then(() => ada.sees(page, "main h1")).then(settled);
  const presses = (text) => ada.hits("main .buttons > button", text).then(settled);
  const opens = (name) => ada.hits("tbody button", name).then(settled);
  const saves = () => presses("Save").then(() => ada.sees("Saved", "#done"));
  const reviews = () => ada.hits("#unsaved .primary");
  const confirms = () => ada.hits("dialog .primary").then(() => ada.has("the dialog is closed", `!${ada.$("dialog")}`)).then(() => ada.sees("Saved", "#done"));
  const linkTo = (page) => ada.run(`${ada.$(`main a[href*='/${page}']`)}.href`);

  await ada.sees("company");
  await ada.look(shot("guide"));
  await does("set up an empty cluster", async () => {
    await ada.fills(field("company"), "Mugs");
    await ada.chooses(field("days"), "Every day");
    await ada.run(`(${ada.$(field("to"))}).value = "10:00"`);
    await ada.fills(field("agents"), "mia, ken");
    await presses("Set it up");
    await ada.sees("data-widget");
  });
  await ada.sees("You are closed now").then(() => presses("Open all of today")).then(() => ada.sees("Nobody has signed in"));
  const mia = await scene.open(await linkTo("workspace"));
  await mia.sees("mia", "#title");
  await mia.hits("#sign-in");
  const ann = await scene.open(await linkTo("try"), IN_WIDGET);
  await ann.hits("#bubble");
  await ann.fills("#start-text", "Do you have blue ones?");
  await ann.hits("#start-form .primary");
  await mia.hits("#offers .primary");
  await mia.sees("blue ones", "#entries");
  await mia.writes("We have.");
  await ann.sees("We have.");
  await ada.front().then(() => ada.sees("All is set up", "#progress"));
  console.log(`from \`kaiwa start\` to the first reply: ${Math.round((Date.now() - began) / 1000)} s`);
  await ada.look(shot("first-chat"));

  const [{ id: tenant }] = (await rest(`${cluster.admin.url}/v1/admin/tenants`, cluster.admin.key)).tenants;
  const api = (path, ...more) => rest(`${cluster.admin.url}/v1/admin/tenants/${tenant}${path}`, cluster.admin.key, ...more);
  const policy = async () => (await api("/policy")).policy;
  const queue = async (name) => Object.entries((await policy()).queues).find(([, one]) => one.name === name);

  await does("add a skill", async () => {
    await goes("Skills");
    await ada.hits(field("/-"));
    await ada.type("refunds");
    await reviews().then(confirms);
  });
  await does("add a queue, with a warning that it has no agents", async () => {
    await goes("Queues").then(() => presses("New"));
    await ada.fills(field("/name"), "billing");
    await ada.replaces(field("/sla_threshold_ms"), "1m30s");
    await reviews();
    await ada.sees("billing", ".findings");
    await confirms();
  });
  const [billing, { sla_threshold_ms }] = await queue("billing");
  assert.equal(sla_threshold_ms, 90000);
  await ada.look(shot("queue"));

  await does("add an agent with a skill", async () => {
    await goes("Agents").then(() => presses("New"));
    await ada.fills(field("/name"), "noa");
    await ada.hits(field("/skills/-"));
    await ada.chooses(field("/skills/0/name"), "refunds");
    await ada.replaces(field("/skills/0/value"), "4");
    await saves();
  });
  const { settings: noa } = (await api("/agents")).agents.find(({ settings }) => settings.name === "noa");
  assert.deepEqual([noa.queues, noa.skills], [[billing], { refunds: 4 }]);

  await goes("Rules").then(() => presses("New"));
  await ada.fills(field("/name"), "broken");
  await ada.replaces(field("/when"), "attributes.topic ==");
  await presses("Try it").then(() => ada.sees("bad_rule", "#tester"));
  await reviews().then(() => ada.sees("broken", ".findings .error"));
  await ada.look(shot("review"));
  await ada.press("Escape").then(() => ada.hits("#unsaved button", "Discard")).then(settled);
  await does("write a rule and test it before saving", async () => {
    await goes("Rules").then(() => presses("New"));
    await ada.fills(field("/name"), "large carts");
    await ada.replaces(field("/when"), "attributes.cart >= 100");
    await ada.hits(field("/attributes/-"));
    await ada.type("cart");
    await ada.fills(field("/attributes/0/value"), "120");
    await presses("Try it");
    assert.match(await ada.reads("#tester ul"), /“large carts” matches.\nIt waits in billing.*\nThese could take it: noa\./);
  });
  assert.deepEqual((await policy()).rules, []);
  await ada.look(shot("rule"));
  await does("review the changes and save", () => reviews().then(() => ada.sees("attributes.cart >= 100", "#changes")).then(confirms));

  let token;
  await does("create a signing key for the shop's server", async () => {
    await goes("Keys");
    await ada.fills(field("kid"), "shop");
    await presses("Save");
    process.env.SHOP_SECRET = await ada.reads("dialog pre");
    token = scene.kaiwa("token", "issue", "--tenant", tenant, "--role", "customer", "--sub", "bob", "--kid", "shop", "--secret-env", "SHOP_SECRET");
    await ada.press("Escape");
  });
  await rest(`${cluster.api}/v1/conversations`, token, { channel: "web_chat", attributes: { cart: 120 } });
  assert.equal((await api("/conversations?customer=bob")).conversations[0].queue, billing);

  let holiday;
  await does("set business hours with a holiday", async () => {
    await goes("Hours").then(() => presses("New"));
    await ada.fills(field("/name"), "weekdays");
    await presses("›").then(() => ada.hits(".month .open"));
    holiday = await ada.run(`${ada.$(".month .differs:not(.open)")}.name`);
    await reviews().then(confirms);
  });
  const office = Object.values((await policy()).calendars).find(({ name }) => name === "weekdays");
  assert.deepEqual([office.weekly.length, office.exceptions.map(({ date }) => date)], [5, [holiday]]);
  await presses("›").then(() => ada.look(shot("hours")));
  const before = await api("/policy");
  await does("apply the business hours to a queue", async () => {
    await goes("Queues").then(() => opens("billing"));
    await ada.chooses(field("/calendar"), "weekdays");
    await reviews().then(() => ada.has("exactly one change is listed", `${ada.$("#changes tbody")}.children.length === 1`)).then(confirms);
  });
  assert.ok((await queue("billing"))[1].calendar);
  await does("roll back to the previous policy version", async () => {
    await goes("Policy").then(() => opens(`Version ${before.version}`));
    await ada.hits("dialog button", "Go back").then(confirms);
  });
  assert.deepEqual(await policy(), before.policy);

  // Saving is rejected if the policy has changed since the page loaded it.
  await goes("Queues").then(() => opens("support")).then(() => ada.hits(field("/auto_accept")));
  await api("/skills/german", {}, "PUT");
  await reviews().then(() => ada.sees("Somebody has changed the policy", "#unsaved"));
  await ada.hits("#unsaved button", "Discard").then(settled);

  await does("edit the widget with a live preview", async () => {
    await goes("Widgets").then(() => opens("site"));
    await ada.fills(field("/color"), "#663399");
    await ada.replaces(field("/title/0/value"), "Ask the potters");
    const preview = `${ada.$("#preview")}.shadowRoot`;
    await ada.has("the preview is updated", `${preview}.textContent.includes("Ask the potters") && getComputedStyle(${preview}.lastChild).backgroundColor === "rgb(102, 51, 153)"`);
    await saves();
  });
  assert.equal((await api("/resources/widget/site")).resource.color, "#663399");
  await ada.look(shot("widget-preview"));

  const events = [];
  const receiver = await scene.site((_, body) => void events.push(JSON.parse(body).type));
  await does("add a webhook with a new secret", async () => {
    await goes("Secrets").then(() => presses("New")).then(() => ada.fills(field("name"), "crm")).then(saves);
    await goes("Webhooks").then(() => presses("New")).then(() => ada.fills(field("name"), "crm"));
    await ada.fills(field("/url"), receiver);
    await ada.chooses(field("/secrets/0"), "crm");
    await saves();
  });
  await ann.writes("Then I take two.");
  await soon("the event is recorded as delivered", async () => (await api("/webhooks/crm/deliveries")).deliveries.some(({ type, state }) => type.endsWith("message") && state === "delivered"));
  await does("view the webhook's deliveries", () => presses("Refresh").then(() => ada.sees(`${events.find((type) => type.endsWith("message"))}\tDelivered`, "#deliveries")));
  await ada.look(shot("webhook"));

  await does("add an NPS survey", () => goes("Surveys").then(() => presses("New")).then(() => ada.fills(field("name"), "after")).then(saves));
  await ann.hits("#end");
  await ann.hits("#survey [value='10']");
  await ann.look(shot("survey-in-chat"));
  await ann.hits("#survey button").then(() => ann.sees("Thank you", "#survey"));
  await ann.run(`kaiwa.push(["order", { id: "A7", total: 18, currency: "EUR" }])`);
  await soon("the report includes the survey response and the order", async () => {
    const { nps, revenue } = (await api(`/reports/feedback?from_ms=${began}&until_ms=${Date.now()}`)).all;
    return nps === 100 && revenue.EUR === 18;
  });

  let kens;
  await does("promote an agent to supervisor and create a sign-in link", async () => {
    await goes("Agents").then(() => opens("ken")).then(() => ada.chooses(field("/role"), "Supervisor")).then(saves);
    await opens("ken").then(() => presses("A link to the desk"));
    [, kens] = (await ada.reads("dialog pre")).split("#token=");
    await ada.press("Escape");
  });
  await rest(`${cluster.api}/v1/reports/wallboard`, kens);
  await ada.look(shot("agent"));
  await does("disable an agent", () => presses("Lock out").then(confirms));
  await assert.rejects(rest(`${cluster.api}/v1/reports/wallboard`, kens), /forbidden/);
  await does("find the change in the audit log", async () => {
    await goes("Audit log");
    assert.match(await ada.reads("tbody tr"), /admin owner\s+disable_agent.*ken/);
  });
  await ada.look(shot("audit"));
  await ada.hits("button", "By command").then(() => ada.sees("curl", "dialog"));
  const commands = await ada.run(`[...document.querySelectorAll("dialog pre")].map((one) => one.textContent)`);
  const env = { ...process.env, KAIWA_ADMIN_KEY: cluster.admin.key };
  assert.match(execSync(commands[1], { env, encoding: "utf8", stdio: "pipe" }), /disable_agent/);
  console.table(scene.tasks);

  // Open every page and form in Japanese, and add one item to every list in each form.
  await scene.chrome.stop();
  scene.chrome = await Chrome.start(options.browser, ["--accept-lang=ja"]);
  const aki = await scene.open(link);
  await aki.sees("ウォールボード", "main h1");
  await aki.look(shot("japanese"));
  const wrong = await aki.run(`(${async function everyPage() {
    const [main, found] = [document.querySelector("main"), []];
    const click = async (what) => {
      what?.click();
      do await new Promise((done) => setTimeout(done, 5)); while (main.inert);
      found.push(...[...main.querySelectorAll("p.error:not(:empty)")].map((one) => `${location.search}: ${one.textContent}`));
    };
    window.confirm = () => true;
    for (const { search } of document.querySelectorAll("nav a")) {
      await click(document.querySelector(`nav a[href="${search}"]`));
      await click([...main.querySelectorAll(".primary")].find(({ textContent }) => textContent === "新規"));
      const added = new Set();
      for (let next; (next = [...main.querySelectorAll("[name$='/-']")].find(({ name }) => !added.has(name) && name.split("/").length < 9));) {
        added.add(next.name);
        await click(next);
      }
    }
    return found;
  }})()`);
  assert.deepEqual(wrong, []);
}, { demo: false });
