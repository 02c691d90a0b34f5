// An empty page with a widget, `/try#TENANT/NAME`: for a first chat, before the tag is on any site.

import { $ } from "/web/page.js";
import { make, spoken } from "/web/parts.js";

const say = spoken({
  en: { title: "A page with your widget", text: "You are a customer here. Open the chat in the corner, and ask something." },
  ja: { title: "ウィジェットのお試しページ", text: "ここではお客様役です。隅のチャットを開いて、質問してみてください。" },
}, navigator.languages);
document.documentElement.lang = say.code;
$("page").append(make("h1", {}, say.title), make("p", {}, say.text));

const [widget] = /^ten_[0-9a-f]{32}\/[\w%-]+$/.exec(location.hash.slice(1)) ?? [];
if (widget) document.head.append(make("script", { src: "/widget.js", "data-widget": widget }));
