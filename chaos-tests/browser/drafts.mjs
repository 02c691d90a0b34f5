// Tests that typed text is never lost, on /chat and in the widget. Covers a closed queue, a reload, the end of the chat
// and a server outage.

import { end } from "./chrome.mjs";
import { IN_WIDGET, options, play, rest, shot } from "./scene.mjs";

const tenant = (origin, isOpen) => `
  [tenant]
  name = "Mugs"
  [[calendar]]
  name = "rarely"
  time_zone = "UTC"
  weekly = { ${["sun", "mon", "tue", "wed", "thu", "fri", "sat"][(new Date().getUTCDay() + 3) % 7]} = "09:00-17:00" }
  [[queue]]
  name = "support"
  ${isOpen ? "" : 'calendar = "rarely"'}
  [[agent]]
  name = "mia"
  queues = ["support"]
  role = "supervisor"
  [[widget]]
  name = "site"
  origins = ["${origin}"]
  fields = [{ name = "order", label = { en = "Order number" } }]
`;

await play("drafts", async (scene) => {
  const { cluster } = scene;
  await cluster.startAlone(options.kaiwa, scene.folder);
  const setOpen = (isOpen) => scene.load(tenant(cluster.api, isOpen));
  const holds = (tab, field, text) =>
    tab.has(`"${text}" visible in ${field}`, `${tab.$(field)}.checkVisibility() && ${tab.$(field)}.value === ${JSON.stringify(text)}`);
  const reload = async (tab) => {
    await tab.run("window.isStale = true; location.reload()");
    await tab.has("the page has reloaded", "!window.isStale");
  };
  setOpen(false);

  // A closed queue rejects the first message and the pre-chat form.
  const widget = await scene.open(`${cluster.api}/try#${scene.tenant}/site`, IN_WIDGET);
  const showWidget = async () => {
    await widget.has("the widget is loaded", widget.$("#bubble"));
    await widget.run(`window.kaiwa.push(["open"])`);
  };
  await showWidget();
  await widget.fills("[name=order]", "A-17");
  const chat = await scene.open(`${cluster.api}/chat#token=${scene.token("customer", "ann")}`);
  for (const tab of [widget, chat]) {
    await tab.fills("#start-text", "My mug is broken.");
    await tab.hits("#start-form .primary");
    await tab.sees("could not be started");
    await holds(tab, "#start-text", "My mug is broken.");
    await tab.look(shot(tab === widget ? "widget-refused" : "chat-refused"));
    await reload(tab);
    if (tab === widget) await showWidget();
    await holds(tab, "#start-text", "My mug is broken.");
  }
  await holds(widget, "[name=order]", "A-17");

  // The input is cleared once the message is accepted.
  setOpen(true);
  for (const tab of [widget, chat]) {
    await tab.hits("#start-form .primary");
    await tab.sees("My mug is broken.", "#entries");
    await holds(tab, "#text", "");
  }

  // The chat ends while the customer is typing, and the queue closes. The text stays, even after a rejected send.
  await chat.fills("#text", "One more thing.");
  const [{ conversation }] = (await rest(`${cluster.api}/v1/me`, scene.token("customer", "ann"))).conversations;
  await rest(`${cluster.api}/v1/conversations/${conversation}/close`, scene.token("supervisor", "mia"), {});
  await chat.sees("This chat has ended.");
  await holds(chat, "#text", "One more thing.");
  setOpen(false);
  await chat.hits("#compose .primary");
  await chat.sees("not sent");
  await holds(chat, "#text", "One more thing.");
  await chat.look(shot("chat-message-refused"));
  await chat.hits("#again");
  await holds(chat, "#start-text", "One more thing.");

  // While the server is down, a sent message is retried and unsent text stays in the input.
  await end(cluster.process, 60000);
  await widget.writes("Are you there?");
  await widget.fills("#text", "Hello?");
  await cluster.startAlone(options.kaiwa, scene.folder);
  await widget.has("the message is acknowledged", `!${widget.$(".pending")} && ${widget.$("#entries")}.innerText.includes("Are you there?")`);
  await holds(widget, "#text", "Hello?");
  console.log("typed text survived a closed queue, a reload, the end of a chat and a restart of the server");
}, { demo: false });
