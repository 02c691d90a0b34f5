/** An element with text (never markup). */
export function element(tag, className, text) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  if (text !== undefined) made.textContent = text;
  return made;
}

export function make(tag, given = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(given)) {
    if (name in made) made[name] = value;
    else made.setAttribute(name, value);
  }
  made.append(...children);
  return made;
}

export function clock(atMs, language = []) {
  return new Date(atMs).toLocaleTimeString(language, { hour: "2-digit", minute: "2-digit" });
}

export function moment(atMs, language = []) {
  const at = new Date(atMs);
  if (at.toDateString() === new Date().toDateString()) return clock(atMs, language);
  const day = at.getFullYear() === new Date().getFullYear() ? { weekday: "long" } : { year: "numeric" };
  return at.toLocaleString(language, { ...day, day: "numeric", month: "long", hour: "2-digit", minute: "2-digit" });
}

/** A typing notice: begins with input, ends by itself. `say(true or false)`. */
export function typist(field, say) {
  let until = 0;
  let timer;
  const stop = () => {
    clearTimeout(timer);
    if (until) say(false);
    until = 0;
  };
  field.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(stop, 4000);
    if (performance.now() > until) {
      until = performance.now() + 3000;
      say(true);
    }
  });
  return stop;
}

/** Enter sends, Shift+Enter begins a line; not while an input method composes. */
export function sendOnEnter(field, send) {
  field.addEventListener("keydown", (event) => {
    // Safari says that the composition is over before it tells of the Enter that ended it; its key is 229 then, as in all browsers.
    if (event.key === "Enter" && !event.shiftKey && !event.isComposing && event.keyCode !== 229) {
      event.preventDefault();
      send();
    }
  });
}

/** The words of the first of these languages that there is; those that it lacks are English. */
export function spoken(all, languages) {
  const code = languages.map((language) => language.toLowerCase().split("-")[0]).find((language) => all[language]) ?? "en";
  return { ...all.en, ...all[code], code };
}

// ---- files

/** REST, with the token of `connection()`, at a node that lives. */
export class Api {
  constructor(connection) {
    this.connection = connection;
  }

  /** The answer; `null`: there is no connection. */
  ask(path, { headers, ...rest } = {}) {
    const { token, node } = this.connection();
    const authorization = `Bearer ${token}`;
    return fetch(node + path, { ...rest, headers: { ...headers, authorization } }).catch(() => null);
  }

  /** Sends JSON; gives what is wrong with it, or nothing. */
  async tell(method, path, said) {
    const answer = await this.ask(path, { method, headers: { "content-type": "application/json" }, body: JSON.stringify(said) });
    return answer?.ok ? undefined : ((await answer?.json())?.detail ?? "–");
  }
}

/** Lets files be chosen, dropped and pasted into `area`, and sends them where `conversation()` says; `tell` is given the file and why it was
 *  not sent, or nothing. */
export function sendsFiles(button, area, api, conversation, tell) {
  const chooser = make("input", { type: "file", multiple: true });
  const send = async (files) => {
    const to = conversation();
    if (!to || !files.length) return;
    button.disabled = true;
    tell();
    for (const file of files) {
      const sent = await api.ask(`/v1/conversations/${to}/files?name=${encodeURIComponent(file.name)}`, { method: "POST", body: file });
      if (!sent?.ok) tell(file.name, (await sent?.json().catch(() => null))?.detail);
    }
    button.disabled = false;
    chooser.value = "";
  };
  button.onclick = () => chooser.click();
  chooser.onchange = () => send([...chooser.files]);
  area.addEventListener("dragover", (event) => event.preventDefault());
  area.addEventListener("drop", (event) => {
    event.preventDefault();
    send([...event.dataTransfer.files]);
  });
  area.addEventListener("paste", (event) => {
    const files = [...event.clipboardData.files];
    if (!files.length) return;
    event.preventDefault();
    send(files);
  });
}

const files = new Map(); // file → its element, so that a picture is not loaded again with each change of the page
const LINK_FOR_MS = 50 * 60000;

export function shownFile(api, { file, name, media_type, bytes }) {
  const known = files.get(file);
  if (known && Date.now() - known.at < LINK_FOR_MS) return known.link;
  const size = bytes < 1e6 ? `${Math.ceil(bytes / 1000)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
  const link = make("a", { className: "file", target: "_blank", rel: "noopener" }, `${name} (${size})`);
  files.set(file, { link, at: Date.now() });
  api.ask(`/v1/files/${file}/link`).then(async (answer) => {
    if (!answer?.ok) return files.delete(file);
    link.href = new URL((await answer.json()).url, answer.url);
    if (["image/png", "image/jpeg", "image/gif", "image/webp"].includes(media_type)) {
      link.replaceChildren(make("img", { src: link.href, alt: name }));
    }
  });
  return link;
}
