// How an entry of a conversation looks to staff.

import { clock, element, make, shownFile } from "/web/parts.js";
import { parted } from "/web/quoted.js";
import { plain } from "/web/rich.js";
import { badge } from "/web/verification.js";

/** What a conversation knows of how far its messages came, by who said so; each tells more than the one after it. */
const CURSORS = { customer: "read", device: "delivered", provider: "sent" };

export function cameTo(known, { role }, seq) {
  const how = CURSORS[role];
  if (how) known[how] = Math.max(known[how] ?? 0, seq);
}

/** Remembers the message that an `undelivered` entry is about. Other entries are ignored. */
export function noteFailure(known, { content }) {
  if (content.kind === "undelivered") (known.undelivered ??= new Set()).add(content.of);
}

/** Sets the placeholders of redacted text apart from what the author wrote. */
const markRedactions = (text = "") => text.split(/(\[redacted\])/).map((part, index) => (index % 2 ? element("span", "redacted", part) : part));

export const writerOf = ({ kind, author, agent }) => (["note", "whisper"].includes(kind) ? agent : author?.agent);

export class Entries {
  /** `names` has functions `agent`, `queue` and `customer`; `api()` gives files. */
  constructor(say, names, api) {
    Object.assign(this, { say, names, api });
    const { agent, queue } = names;
    const { events, roles } = say;
    const plainly = (word) => word?.replaceAll("_", " ");
    const withRole = (text, role) => `${text} (${roles[role] ?? role})`;
    this.events = {
      joined: (one) => events.joined(agent(one.agent)),
      took_over: (one) => events.took_over(agent(one.agent)),
      left: (one) => events.left(agent(one.agent), plainly(one.reason)),
      moved: (one) => events.moved(queue(one.queue)),
      paused: events.paused,
      resumed: events.resumed,
      closed: ({ outcome }) => events.closed(plainly(outcome)),
      reopened: events.reopened,
      redacted: events.redacted,
      participant_joined: (one) => withRole(events.joined(agent(one.agent)), one.as_role),
      participant_left: (one) => withRole(events.left(agent(one.agent)), one.as_role),
      scheduled: ({ at_ms, agent: who }) => events.scheduled(clock(at_ms, say.code), who && agent(who)),
      callback_requested: ({ contact }) => events.callback(contact),
      identified: ({ was }) => events.identified(was),
      rated: ({ rating, comment }) => events.rated(rating, comment),
      undelivered: ({ why }) => events.undelivered(why),
      external_participant: ({ name, joined }) => events.external_participant(name, joined),
    };
  }

  /** How far a message of an agent came. */
  came({ seq, content }, known = {}) {
    // The cursors only move forward, so a later success would make a failed message look sent.
    if (known.undelivered?.has(seq)) return "not_delivered";
    if (["note", "whisper"].includes(content.kind) || !writerOf(content)) return undefined;
    return Object.values(CURSORS).find((how) => known[how] >= seq);
  }

  /** What of its look may change: how far it came, and the names that are learned later. */
  key(entry, known) {
    const { content } = entry;
    const who = writerOf(content) ?? content.agent;
    return [this.came(entry, known), who && this.names.agent(who), content.queue && this.names.queue(content.queue), this.names.customer(known)].join();
  }

  /** The real sender of the email above, and where they asked for replies. */
  sender({ address, verification, reply_to }) {
    const { say } = this;
    const replyTo = reply_to ? [` · ${say.reply_to(reply_to)}`, badge(say, { verified: false, source: "reply_to" })] : [];
    return make("li", { className: "entry event" }, say.sent_from(address), badge(say, verification), ...replyTo);
  }

  /** An entry that cannot be rendered is shown as text, so that it does not affect the others. */
  make(entry, known = {}) {
    try {
      return this.render(entry, known);
    } catch (error) {
      console.error(error);
      return make("li", { className: "entry" }, entry.content?.body?.text ?? entry.content?.kind ?? "", element("small", "", clock(entry.at_ms, this.say.code)));
    }
  }

  render(entry, known) {
    const { say, names } = this;
    const { at_ms, content } = entry;
    const { kind, body } = content;
    const at = clock(at_ms, say.code);
    if (kind === "sender") return this.sender(content);
    const isFile = kind === "file";
    const thirdParty = content.author?.role === "third_party" && say.third_party(content.author.address);
    const isBad = kind === "undelivered" ? " error" : "";
    if (!body && !isFile) return element("li", `entry event${isBad}`, `${this.events[kind]?.(content) ?? kind} · ${at}`);
    const among = kind === "note" || kind === "whisper"; // not for the customer
    const agent = writerOf(content);
    const [said, old] = body ? (agent ? [plain(body), ""] : parted(plain(body))) : [];
    const item = make("li", { className: `entry${among || thirdParty ? " note" : ""}${agent ? " mine" : ""}` }, ...markRedactions(said));
    if (old) item.append(make("details", {}, element("summary", "", say.quoted), old));
    if (isFile) item.append(shownFile(this.api(), content));
    const label = among && (kind === "note" ? say.note_by : say.whispers)(content.api_key ?? names.agent(agent));
    const came = this.came(entry, known);
    const other = thirdParty || (content.author?.name ?? (content.author?.role === "system" ? "kaiwa" : names.customer(known)));
    item.append(element("small", "", `${label || (agent ? names.agent(agent) : other)} · ${at}${came ? ` · ${say[came]}` : ""}`));
    return item;
  }
}
