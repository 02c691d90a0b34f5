// Beside a conversation: who the customer is, what is known of this visit, and what they have begun before.

import { element, make, moment } from "/web/parts.js";
import { badge } from "/web/verification.js";

const FRESH_MS = 60000;
const LOOKUPS_MAX = 4;
const SUMMARY = "staff.summary";
const OF_CALLS = ["staff.on_hold", "staff.in_call"]; // buttons show them
const MODEL_SUMMARY = "staff.model_summary";

/** How somebody is called who has no name yet. */
export function called(customer, say, attributes = {}) {
  const said = (name) => attributes[`staff.${name}`] ?? attributes[`token.${name}`] ?? attributes[name];
  const name = said("name") ?? said("email");
  if (name) return String(name);
  return /^visitor-[0-9a-f]{20}$/.test(customer ?? "") ? `${say.visitor} ${customer.slice(8, 12)}` : (customer ?? "");
}

export class Person {
  /** `fields()`: the resources of the kind `customer_field`; `panes(conversation, who)`: what other systems show of the customer. */
  constructor(root, past, say, { fields, panes }) {
    Object.assign(this, { root, past, api: past.api, say, fields, panes });
    this.known = new Map(); // conversation → { at, profile, history }, of its customer
  }

  show(conversation, { customer, attributes = {}, attribute_verification = {}, started_at_ms }) {
    Object.assign(this, { conversation, customer });
    const known = this.known.get(conversation);
    if (customer && (!known || Date.now() - known.at > FRESH_MS)) this.read();
    const who = JSON.stringify([customer, ...["email", "phone"].flatMap((name) => [attributes[name], attributes[`token.${name}`]])]);
    const panes = this.panes(conversation, who);
    const state = JSON.stringify([conversation, customer, attributes, known?.at, this.fields().length, panes.length]);
    // Somebody may be writing in it.
    const isUsed = this.at === conversation && this.root.contains(document.activeElement);
    if (state === this.shown || isUsed) return;
    Object.assign(this, { shown: state, at: conversation });
    const { say } = this;
    const { [MODEL_SUMMARY]: summary, ...others } = attributes;
    const rows = Object.entries(others).filter(([name, value]) => !OF_CALLS.includes(name) && others[`staff.${name}`] !== value).map(([name, value]) => this.row(name, this.value(value), attribute_verification[name]));
    this.root.replaceChildren(
      element("h2", "", called(customer, say, attributes)),
      element("p", "quiet", customer),
      ...(summary ? [element("h3", "", say.model_summary), element("p", "", summary)] : []),
      ...this.profile(known?.profile),
      ...this.namesakes(known?.namesakes ?? []),
      ...panes,
      element("h3", "", say.this_chat),
      make("dl", {}, ...this.row(say.began, moment(started_at_ms ?? Date.now(), say.code)), ...rows.flat()),
      ...this.history(conversation, known?.history ?? []),
    );
  }

  async read() {
    const { conversation, customer } = this;
    this.known.set(conversation, { ...this.known.get(conversation), at: Date.now() });
    const path = `/v1/contacts/${encodeURIComponent(customer)}`;
    const [profile, history] = await Promise.all([path, `${path}/conversations?limit=20`].map(async (one) => {
      const answer = await this.api.ask(one);
      return answer?.ok ? answer.json() : null;
    }));
    const namesakes = await this.sameAddress(profile);
    this.known.set(conversation, { at: Date.now(), profile, namesakes, history: history?.conversations });
    this.changed?.();
  }

  /** Returns the IDs of the other contacts that have one of this contact's addresses, each with that address. */
  async sameAddress(profile) {
    const addresses = (profile?.addresses ?? []).flatMap(({ channel, address }) =>
      (channel === "voice" ? ["voice", "sms"] : [channel]).map((one) => ({ channel: one, address })));
    const found = await Promise.all(addresses.slice(0, LOOKUPS_MAX).map(async (wanted) => {
      const answer = await this.api.ask(`/v1/contacts?${new URLSearchParams(wanted)}`);
      const contacts = answer?.ok ? (await answer.json()).customers : [];
      return contacts.map(({ customer, addresses: theirs }) => [customer, theirs.find(({ address }) => address === wanted.address)]);
    }));
    return [...new Map(found.flat())].filter(([customer, address]) => address && customer !== profile.customer);
  }

  namesakes(all) {
    const items = all.map(([customer, { verification }]) => make("li", {}, make("span", {}, customer, badge(this.say, verification))));
    return items.length ? [element("h3", "", this.say.same_address), make("ul", { className: "namesakes" }, ...items)] : [];
  }

  row(name, value, verification) {
    const marks = verification ? [badge(this.say, verification)] : [];
    return [element("dt", "", name.replace(/^(staff|token)\./, "").replaceAll("_", " ")), make("dd", {}, value, ...marks)];
  }

  value(value) {
    const text = String(value);
    return /^https?:\/\/\S+$/.test(text) ? make("a", { href: text, target: "_blank", rel: "noopener noreferrer" }, text) : text;
  }

  profile(profile) {
    const { say } = this;
    const addresses = (profile?.addresses ?? []).flatMap(({ channel, address, verification }) => this.row(channel, address, verification));
    const fields = this.fields().flatMap(({ name, resource }) => this.row(name, this.field(name, resource, profile?.fields?.[name]), profile?.field_verification?.[name]));
    return fields.length + addresses.length ? [element("h3", "", say.known), make("dl", {}, ...addresses, ...fields)] : [];
  }

  /** What is known, to be changed where it stands. */
  field(name, { type = "text", choices = [] }, value) {
    const given = { "aria-label": name, onchange: ({ target }) => this.learn(name, read(target)) };
    const read = ({ type, checked, value: text }) => (type === "checkbox" ? checked : text === "" ? null : type === "number" ? Number(text) : text);
    if (type === "bool") return make("input", { type: "checkbox", checked: value === true, ...given });
    if (!choices.length) return make("input", { type: type === "number" ? "number" : "text", value: value ?? "", maxLength: 1000, ...given });
    const options = ["", ...choices].map((choice) => make("option", { value: choice, selected: choice === (value ?? "") }, choice));
    return make("select", given, ...options);
  }

  async learn(name, value) {
    const { customer } = this;
    const wrong = await this.api.tell("PATCH", `/v1/contacts/${encodeURIComponent(customer)}`, { fields: { [name]: value } });
    if (wrong) this.failed?.(wrong);
    this.read();
  }

  history(conversation, history) {
    const { say } = this;
    const earlier = history.filter((one) => one.conversation !== conversation);
    if (!earlier.length) return [];
    const items = earlier.map((one) => {
      const tags = (one.tags ?? []).map((tag) => ` #${tag}`).join("");
      const button = make("button", { type: "button", onclick: () => this.past.read(one) }, moment(one.started_at_ms, say.code));
      const summary = one.attributes[SUMMARY] ?? one.attributes[MODEL_SUMMARY];
      return make("li", {}, button, element("span", "quiet", `${one.disposition ?? say.phases[one.phase] ?? one.phase}${tags}`),
        ...(summary ? [element("p", "", summary)] : []));
    });
    return [element("h3", "", say.earlier), make("ul", { className: "history" }, ...items)];
  }
}
