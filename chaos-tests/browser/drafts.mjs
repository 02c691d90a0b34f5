// Typed text survives every refusal, on /chat and in the widget: a closed queue, a reload, a chat that ends, a server that is down.
// README.md beside this file says how to run it.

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
  supervisor = true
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
    await tab.has("the reloaded page", "!window.isStale");
  };
  setOpen(false);

  // The first message and the pre-chat form are refused by a closed queue.
  const widget = await scene.open(`${cluster.api}/try#${scene.tenant}/site`, IN_WIDGET);
  const showWidget = async () => {
    await widget.has("the widget", widget.$("#bubble"));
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

  // Once accepted, the text leaves the box.
  setOpen(true);
  for (const tab of [widget, chat]) {
    await tab.hits("#start-form .primary");
    await tab.sees("My mug is broken.", "#entries");
    await holds(tab, "#text", "");
  }

  // The chat ends in mid-sentence, and the queue closes: the text stays, also after the server refuses it.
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

  // The server is down: a sent message is retried, and an unsent one stays in the box.
  await end(cluster.process, 60000);
  await widget.writes("Are you there?");
  await widget.fills("#text", "Hello?");
  await cluster.startAlone(options.kaiwa, scene.folder);
  await widget.has("the message is acknowledged", `!${widget.$(".pending")} && ${widget.$("#entries")}.innerText.includes("Are you there?")`);
  await holds(widget, "#text", "Hello?");
  console.log("typed text survived a closed queue, a reload, the end of a chat and a restart of the server");
}, { demo: false });
