// The customer's page: the token, and the chat.

import { $, ask, credentials, waits } from "/web/page.js";
import { Talk } from "/web/talk.js";
import { words } from "/web/words.js";

const say = words(navigator.languages);
document.documentElement.lang = say.code;

function begin({ token }) {
  const refused = (code, detail) => {
    talk.end();
    $("login").before(Object.assign(document.createElement("main"), { id: "page" }));
    ask(say.errors[code] ?? `${detail} (${code})`, begin);
  };
  const talk = new Talk(token, say, { refused, unread: waits });
  $("page").replaceWith(talk.root);
}

credentials(begin);
