import { Talk } from "/web/talk.js";
import { Api, element, make } from "/web/parts.js";
import { own, words } from "/web/words.js";

const VISIT_MS = 30 * 60000; // without a page: then the next is another visit
const LOOK_MS = 60000; // whether somebody is there

/** What is kept on this site, across pages and visits; for this page alone where the browser keeps nothing. */
class Kept {
  /** All tabs are one visitor; `forgotten()`: in another they have signed in, or out. */
  constructor(key, forgotten) {
    this.key = key;
    this.read();
    addEventListener("storage", (event) => {
      if (event.key !== key) return;
      const { token } = this;
      this.read();
      if (token && !this.token) forgotten();
    });
    addEventListener("pageshow", () => this.read());
  }

  read() {
    try {
      const kept = JSON.parse(localStorage.getItem(this.key));
      if (kept) Object.assign(this, { token: undefined, push: undefined }, kept);
    } catch {
      // Nothing is kept.
    }
  }

  keep(news) {
    Object.assign(this, news);
    const { key, ...rest } = this;
    try {
      localStorage.setItem(key, JSON.stringify(rest));
    } catch {
      // The next page begins anew.
    }
  }
}

/** `*` stands for anything. */
function matches(pattern, path) {
  const parts = pattern.split("*").map((part) => part.replace(/[\\^$.|?+()[\]{}]/g, "\\$&"));
  return !pattern || new RegExp(`^${parts.join(".*")}$`).test(path);
}

/** Black or white, whichever is read better on a colour (relative luminance by WCAG 2). */
export function inkOn(color) {
  const part = (at) => {
    const value = parseInt(color.slice(at, at + 2), 16) / 255;
    return value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4;
  };
  return 0.2126 * part(1) + 0.7152 * part(3) + 0.0722 * part(5) > 0.179 ? "#000000" : "#ffffff";
}

export class Widget {
  static async begin(home, { widget, language }, asked, [first, ...styles]) {
    const sheets = styles.map(async (style) => new CSSStyleSheet().replace(await (await style).text()));
    const answer = await first;
    const now = await answer.json();
    if (!answer.ok) throw new Error(now.detail);
    const say = words([language, document.documentElement.lang, ...navigator.languages].filter(Boolean));
    const made = new Widget({ home, widget, say, now, sheets: await Promise.all(sheets) });
    const api = { push: (...commands) => commands.forEach(([name, ...given]) => made.asked(name, given)) };
    window.kaiwa = api;
    api.push(...asked);
    if (made.kept.isOpen) await made.connect();
    made.show();
    if (location.hash === "#kaiwa") made.turn(true); // a notification has brought them
  }

  constructor(given) {
    Object.assign(this, given);
    this.kept = new Kept(`kaiwa:${this.widget}`, () => this.signed || this.leave());
    this.talk = null;
    this.isUp = false; // the chat can be seen
    this.unread = 0;
    this.told = {}; // attributes, by the site
    this.cart = 0;
    this.listeners = [];
    this.page = { path: null, sinceMs: 0 };
    this.build();
    this.count();
    setInterval(() => this.invite(), 1000);
    setInterval(() => document.hidden || this.look(), LOOK_MS);
  }

  /** The node that gave the script may have died since. */
  get node() {
    return (this.home = this.talk?.connection.node ?? this.home);
  }

  get path() {
    return `${this.node}/v1/widgets/${this.widget}`;
  }

  build() {
    const { say, sheets, now: { widget } } = this;
    this.host = make("kaiwa-widget", { dir: getComputedStyle(document.documentElement).direction });
    this.host.dataset.side = widget.position;
    if (widget.color) {
      this.host.style.setProperty("--accent", widget.color);
      this.host.style.setProperty("--accent-ink", inkOn(widget.color));
    }
    const root = this.host.attachShadow({ mode: "open" });
    root.adoptedStyleSheets = sheets;
    this.badge = element("span", "badge");
    this.button = make("button", { id: "bubble", onclick: () => this.turn() }, element("span", "sign"), this.badge);
    this.panel = make("div", { id: "panel", hidden: true, role: "dialog", lang: say.code, "aria-label": own(widget.title, say.code, say.chat) });
    this.panel.addEventListener("keydown", (event) => event.key === "Escape" && this.turn(false));
    const open = make("button", { className: "text", onclick: () => this.turn(true) });
    const dismiss = make("button", { className: "dismiss", "aria-label": say.dismiss, onclick: () => this.invited(null) }, "×");
    this.invitation = make("div", { id: "invitation", hidden: true, role: "status", lang: say.code }, open, dismiss);
    root.append(this.panel, this.invitation, this.button);
    document.body.append(this.host);
    // A phone's keyboard lies over the page, and moves it.
    const { visualViewport } = window;
    const fit = () => {
      this.host.style.setProperty("--height", `${visualViewport.height}px`);
      this.host.style.setProperty("--top", `${visualViewport.offsetTop}px`);
    };
    visualViewport?.addEventListener("resize", fit);
    visualViewport?.addEventListener("scroll", fit);
  }

  // ---- what the site asks for

  asked(name, given) {
    const does = {
      open: () => this.turn(true),
      close: () => this.turn(false),
      attributes: (told) => Object.assign(this.told, told),
      cart: (value) => (this.cart = value),
      order: (order) => this.order(order).catch((error) => console.error(`kaiwa: ${error.message}`)),
      on: (event, listener) => this.listeners.push({ event, listener }),
      identify: (token, renew) => this.identify(token, renew),
      forget: () => this.forget(),
    };
    if (!does[name]) return console.error(`kaiwa: there is no "${name}"; there are ${Object.keys(does).join(", ")}`);
    return does[name](...given);
  }

  tell(event, detail) {
    this.listeners.filter((known) => known.event === event).forEach(({ listener }) => listener(detail));
  }

  /** The site knows who it is. What they had begun goes on as theirs. */
  async identify(token, renew) {
    const before = this.signed ? null : this.kept.token;
    this.signed = { token, renew };
    if (before) {
      const visitor = await this.visit(before);
      const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
      const body = JSON.stringify({ visitor });
      const known = await fetch(`${this.node}/v1/me/identify`, { method: "POST", headers, body });
      if (!known.ok) return console.error(`kaiwa: ${(await known.json()).detail}`);
      this.kept.keep({ token: undefined });
      this.talk?.recall();
    }
    return this.again();
  }

  /** Nothing is told of who has never opened the chat. */
  async order(order) {
    const token = this.signed?.token ?? (this.kept.token && (await this.visit(this.kept.token)));
    const wrong = token && (await new Api(() => ({ token, node: this.node })).tell("POST", "/v1/me/orders", order));
    if (wrong) throw new Error(wrong);
  }

  /** They have signed out: the next one at this browser is somebody else. */
  forget() {
    this.signed = undefined;
    this.endNotifications();
    this.kept.keep({ token: undefined, isOpen: false });
    this.leave();
  }

  leave() {
    this.turn(false);
    sessionStorage.removeItem(`kaiwa:${this.widget}:draft`); // the next person at this browser must not see it
    this.talk?.end();
    this.talk = null;
    this.unread = 0;
    this.show();
  }

  // ---- the chat

  async visit(token, challenge) {
    const headers = { "content-type": "application/json" };
    const answer = await fetch(this.path, { method: "POST", headers, body: JSON.stringify({ token: token || undefined, challenge }) });
    const given = await answer.json();
    if (given.code === "challenge_required") return this.visit(token, await (await import("./challenge.js")).solve(this.path));
    if (!answer.ok) throw Object.assign(new Error(given.detail), { code: given.code });
    return given.token;
  }

  closeButton() {
    return make("button", { type: "button", className: "minimise", "aria-label": this.say.close, onclick: () => this.turn(false) }, "×");
  }

  /** Fills the panel while there is no token. */
  notice(text) {
    if (this.talk) return;
    const header = make("header", {}, make("h1", {}, this.panel.ariaLabel), this.closeButton());
    this.panel.replaceChildren(make("main", { className: "phone" }, header, make("p", { className: "banner", role: "status" }, text)));
  }

  async connect() {
    if (this.talk) return;
    const token = this.signed?.token ?? this.kept.token ?? (await this.visit());
    if (this.talk) return; // while it was asked for
    if (!this.signed) this.kept.keep({ token });
    const renew = async (old) => {
      if (this.signed) return this.signed.renew ? this.signed.renew() : Promise.reject(new Error("the site gives no other token"));
      const next = await this.visit(old);
      this.kept.keep({ token: next });
      return next;
    };
    const on = {
      renew,
      unread: (count) => this.news(count),
      entry: (entry) => this.tell("entry", entry),
      started: () => this.sendSubscription(),
      outdated: () => this.again(),
      refused: (code, detail) => {
        console.error(`kaiwa: ${detail} (${code})`);
        const reason = this.say.errors[code];
        // Replace an invalid token, but never to evade a block or a limit.
        if (!reason && !this.signed && this.kept.token) {
          this.kept.keep({ token: undefined, isOpen: false });
          this.talk?.recall();
          this.talk?.show();
        }
        this.talk?.banner(reason ?? detail);
      },
    };
    const attributes = () => ({
      page: location.href.slice(0, 1000),
      ...(this.cart ? { cart_total: this.cart } : {}),
      ...(this.invitedBy ? { invitation: this.invitedBy } : {}),
      ...this.told,
    });
    this.talk = new Talk(token, this.say, on, {
      attributes,
      home: this.home,
      place: this.widget,
      widget: this.now.widget,
      isSeen: () => this.isUp && !document.hidden && document.hasFocus(),
    });
    this.talk.$("end").parentElement.append(this.closeButton());
    this.offerNotifications();
    this.talk.$("start-language").value = this.say.code;
    this.panel.replaceChildren(this.talk.root);
  }

  /** Returns the error, if any. */
  async sendSubscription() {
    const { talk, kept: { push } } = this;
    if (!push || !talk.current) return;
    const { account, endpoint, keys } = JSON.parse(push);
    return talk.api.tell("PUT", `/v1/conversations/${talk.current}/push-subscription`, { subscription: { account, endpoint, ...keys } });
  }

  async endNotifications() {
    const { push } = this.kept;
    if (!push) return;
    this.kept.keep({ push: undefined });
    await (await import("/web/notify.js")).end(push);
  }

  /** To tell of answers when they have left the page: only if they want it, and where the site has a worker for it. */
  async offerNotifications() {
    const { say, talk, now: { notifications } } = this;
    if (!notifications || !("PushManager" in window)) return;
    if (this.kept.push) {
      const { holds } = await import("/web/notify.js");
      if (await holds(this.kept.push, notifications)) return;
      await this.endNotifications(); // it has run out, or was made for another key
    }
    if (Notification.permission === "denied") return;
    const ask = make("button", { id: "notify", type: "button" }, say.notify);
    ask.onclick = async () => {
      ask.disabled = true;
      try {
        const { subscribe } = await import("/web/notify.js");
        this.kept.keep({ push: await subscribe(notifications) });
        talk.banner((await this.sendSubscription()) ?? say.notified);
      } catch (error) {
        console.error(`kaiwa: ${error.message}`);
      }
      ask.hidden = true;
    };
    talk.$("compose").before(ask);
  }

  /** With another token, or because another page has gone on with what this one had. */
  again() {
    if (!this.talk) return undefined;
    this.talk.end();
    this.talk = null;
    return this.connect();
  }

  async turn(up = !this.isUp) {
    if (up === this.isUp) return;
    this.isUp = up;
    this.invitation.hidden = true;
    this.tell(up ? "open" : "close");
    this.show();
    if (!up) return this.button.focus();
    this.notice(this.say.connecting);
    await this.connect().catch((error) => this.notice(this.say.errors[error.code] ?? this.say.not_started(error.message)));
    this.talk?.show();
    this.talk?.look();
    return this.talk?.$(this.talk.current ? "text" : "start-text").focus({ preventScroll: true });
  }

  news(count) {
    if (this.talk && this.kept.isOpen !== this.talk.isOpen()) this.kept.keep({ isOpen: this.talk.isOpen() });
    if (count !== this.unread) this.tell("unread", count);
    this.unread = count;
    this.show();
  }

  show() {
    const { say, isUp, unread, now: { widget, availability } } = this;
    const isThere = { always: true, open: availability.open, staffed: availability.open && availability.staffed }[widget.visibility];
    this.host.hidden = !isThere && !isUp && !this.kept.isOpen;
    this.panel.hidden = !isUp;
    this.host.classList.toggle("up", isUp);
    this.badge.textContent = unread || "";
    this.badge.hidden = !unread || isUp;
    this.button.setAttribute("aria-label", isUp ? say.close : `${say.open}${unread ? ` (${say.unread(unread)})` : ""}`);
    this.button.setAttribute("aria-expanded", isUp);
  }

  async look() {
    const answer = await fetch(this.path).catch(() => null);
    if (answer?.ok) this.now = await answer.json();
    this.show();
  }

  // ---- speaking first

  count() {
    const { visits = 0, lastMs = 0 } = this.kept;
    const isNew = Date.now() - lastMs > VISIT_MS;
    this.kept.keep({ visits: visits + isNew, lastMs: Date.now(), ...(isNew ? { wasInvited: false } : {}) });
  }

  invite() {
    // A site of a single page changes its address without loading anything.
    if (this.page.path !== location.pathname) this.page = { path: location.pathname, sinceMs: performance.now() };
    const { kept, cart, page, now: { widget, availability } } = this;
    if (this.isUp || kept.wasInvited || kept.isOpen || this.host.hidden || !availability.open || !availability.staffed) return;
    const fits = (rule) =>
      matches(rule.page ?? "", page.path) &&
      performance.now() - page.sinceMs >= rule.after_s * 1000 &&
      kept.visits >= rule.visits &&
      cart >= rule.cart;
    const found = (widget.proactive_messages ?? []).find(fits);
    if (found) this.invited(own(found.text, this.say.code, ""));
  }

  /** Once in a visit, whatever becomes of it. */
  invited(text) {
    this.kept.keep({ wasInvited: true });
    this.invitation.hidden = text === null;
    this.invitedBy = text ?? undefined;
    if (text === null) return;
    this.invitation.querySelector(".text").textContent = text;
    this.tell("invitation", text);
  }
}
