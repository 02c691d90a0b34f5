// A form for anything that the API describes: a new setting, or a new kind of resource, needs nothing here. What is not touched stays as it is.
//
// Each maker has a place, { schema, value, set(value), name, path, known }, and gives an element. `undefined` is "not said".

import { description } from "/web/office/api.js";
import { button, hourOf, select, weekday } from "/web/office/look.js";
import { label, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";

const HOUR = /^(from|to)_minute$/;

let schemas;
let ids = 0;

/** `schema`: one, or its name. `changed(value)` after each change. `first`: the fields that are seen at once. `known`: what may be named, as
 *  [value, text], by the prefix of its ids (`que`), by `skill`, or by the name of a field. */
export async function form(schema, value, changed, { first, known = {} } = {}) {
  ({ schemas } = (await description()).components);
  const made = make("form", { className: "form", onsubmit: (event) => event.preventDefault() });
  const set = (now) => changed((made.value = now));
  made.value = value ?? blank(schema);
  made.append(control({ schema: resolved(schema), value: made.value, set, name: "", path: "", known, first, isNeeded: true }));
  // A browser cannot show what is wrong with a field that is folded away.
  made.addEventListener("invalid", ({ target }) => target.closest("details")?.setAttribute("open", ""), true);
  return made;
}

/** Without references, and with `mayLack` instead of a type `null`. */
function resolved(given) {
  const { $ref, allOf, anyOf, oneOf = anyOf, ...rest } = typeof given === "string" ? { $ref: given } : given;
  if ($ref) return { ...resolved(schemas[$ref.split("/").pop()]), named: $ref.split("/").pop(), ...rest };
  if (allOf) {
    const both = (a, b) => ({ ...b, ...a, properties: { ...a.properties, ...b.properties }, required: [...(a.required ?? []), ...(b.required ?? [])] });
    return allOf.map(resolved).reduce(both, rest);
  }
  if (Array.isArray(rest.type)) return { ...rest, type: rest.type.find((type) => type !== "null"), mayLack: true };
  if (!oneOf) return rest;
  const forms = oneOf.filter(({ type }) => type !== "null").map(resolved);
  const mayLack = forms.length < oneOf.length;
  if (forms.length === 1) return { ...forms[0], ...rest, mayLack };
  if (forms.every((one) => !one.enum && one.type !== "object" && one.type !== "array")) return { ...rest, type: "scalar" };
  return { ...rest, mayLack, forms: forms.flatMap((one) => one.enum?.map((word) => ({ ...one, enum: [word] })) ?? one) };
}

/** The least that has its shape. */
function blank(given) {
  const { type, forms, properties = {}, required = [], ...schema } = resolved(given);
  if (schema.default != null) return structuredClone(schema.default);
  if (forms) return blank(forms[0]);
  if (schema.enum) return schema.enum[0];
  if (type === "object") return Object.fromEntries(required.map((name) => [name, blank(properties[name])]));
  if (type === "array") return Array.from({ length: schema.minItems ?? 0 }, () => blank(schema.items));
  return { boolean: false, integer: schema.minimum ?? 0, number: schema.minimum ?? 0 }[type] ?? "";
}

const isGroup = ({ type, forms }) => Boolean(forms) || type === "object" || type === "array";

function control(place) {
  const { schema, isNeeded } = place;
  if (isGroup(schema) && schema.mayLack && !isNeeded) return optional(place);
  if (schema.forms) return variants(place);
  if (schema.properties) return fields(place);
  if (schema.type === "array" && schema.items) return items(place);
  if (schema.type === "object" && schema.additionalProperties) return pairs(place);
  return Object.assign(single(place), { name: place.path, ariaLabel: label(place.name) || t("Value") });
}

/** A place within another. */
const within = (place, key, schema, more) => ({ ...place, first: null, isNeeded: true, path: `${place.path}/${key}`, schema: resolved(schema), ...more });

/** With its name, and what the API says of it. */
function field(place) {
  const { schema, name } = place;
  const said = (name === "weekday" || HOUR.test(name) ? "" : schema.description) ?? ""; // the API has those as numbers
  const [inner, hint] = [control(place), make("small", { id: `hint-${++ids}`, lang: "en" }, said.replaceAll("`", ""))];
  if (isGroup(schema)) return make("fieldset", {}, make("legend", {}, label(name)), hint, inner);
  inner.setAttribute("aria-describedby", hint.id);
  return make("label", { className: inner.type }, element("span", "", label(name)), inner, hint);
}

const BEFORE_OTHERS = ["name", "when", "say", "weekday", "date", "skill", "queues", "priority"];

function fields(place) {
  const { schema: { properties, required = [] }, first, set } = place;
  const value = { ...(place.value ?? place.schema.default) };
  const rank = (name) => [...(first ?? BEFORE_OTHERS), ...required, name].indexOf(name);
  const names = Object.keys(properties).filter((name) => properties[name].enum?.length !== 1).sort((a, b) => rank(a) - rank(b));
  const grid = (some) => make("div", { className: "fields" }, ...some.map((name) =>
    field(within(place, name, properties[name], { name, value: value[name], isNeeded: required.includes(name), set: (now) => set(Object.assign(value, { [name]: now })) }))));
  const isSaid = (name) => value[name] != null && value[name].length !== 0;
  // Deep within a form, lists that are empty and need not be there would hide what is said.
  const isSeen = (name) => (first ? first.includes(name) : !place.path || names.length < 6 || [...required, "required"].includes(name) || isSaid(name) || !isGroup(resolved(properties[name])));
  const rest = names.filter((name) => !isSeen(name));
  return make("div", { className: "stack" }, grid(names.filter(isSeen)), rest.length ? make("details", {}, make("summary", {}, t("More settings")), grid(rest)) : "");
}

/** An element that is made anew when its shape changes: `draw(value, change)`. */
function redrawn({ value, set }, draw) {
  const made = make("div", { className: "parts" });
  const change = (now, focus) => {
    set(now);
    made.replaceChildren(...draw(now, change));
    (made.children[focus]?.querySelector("input, select, textarea") ?? made.querySelector(":scope > :is(button, select)"))?.focus();
  };
  made.append(...draw(value, change));
  return made;
}

const adding = (place, work) => Object.assign(button(t("Add"), work), { name: `${place.path}/-`, ariaLabel: `${t("Add")}: ${label(place.name)}` });
const sign = (text, title, work) => Object.assign(button(text, work, "sign"), { title, ariaLabel: title });
const row = (schema, ...parts) => make("div", { className: isGroup(schema) ? "row boxed" : "row" }, ...parts);

const optional = (place) => redrawn(place, (value, change) => [value == null
  ? adding(place, () => change(blank(place.schema), 0))
  : row(place.schema, control({ ...place, value, isNeeded: true }), sign("×", t("Remove"), () => change(undefined)))]);

const items = (place) => redrawn(place, (given, change) => {
  const { schema, set } = place;
  const all = [...(given ?? [])];
  const rows = all.map((value, at) => {
    const inner = within(place, at, schema.items, { value, set: (now) => set(Object.assign(all, { [at]: now })) });
    const up = () => change(all.toSpliced(at - 1, 2, all[at], all[at - 1]), at - 1);
    return row(inner.schema, control(inner), all.length > 1 ? Object.assign(sign("↑", t("Move up"), up), { disabled: !at }) : "", sign("×", t("Remove"), () => change(all.toSpliced(at, 1))));
  });
  return [...rows, all.length >= schema.maxItems ? "" : adding(place, () => change([...all, blank(schema.items)], all.length))];
});

/** A map is edited as a list, in which a name may be twice for a moment. */
function pairs(place) {
  const { additionalProperties, propertyNames = { type: "string" } } = place.schema;
  const of = additionalProperties === true ? {} : additionalProperties;
  const set = (all) => place.set(Object.fromEntries(all));
  return redrawn({ value: Object.entries(place.value ?? {}), set }, (all, change) => {
    const rows = all.map((pair, at) => {
      const part = (which, word, schema, name) => control(within(place, `${at}/${word}`, schema, {
        name,
        value: pair[which],
        set: (now) => {
          pair[which] = now;
          set(all);
        },
      }));
      const key = part(0, "name", place.name === "skills" ? "SkillName" : propertyNames, "name");
      return row(resolved(of), Object.assign(key, { className: "key" }), part(1, "value", of, place.name), sign("×", t("Remove"), () => change(all.toSpliced(at, 1))));
    });
    const isByLanguage = ["title", "greeting", "label", "text", "say", "retry"].includes(place.name);
    const next = () => (isByLanguage && ["en", "ja"].find((code) => all.every(([name]) => name !== code))) || "";
    return [...rows, adding(place, () => change([...all, [next(), blank(of)]], all.length))];
  });
}

/** One of several shapes: a word, `{ word: … }`, or an object with a field that says which. */
function variants(place) {
  const tagOf = (shape) => Object.entries(shape.properties ?? {}).find(([, one]) => one.enum?.length === 1);
  const wordOf = (shape) => shape.enum?.[0] ?? tagOf(shape)?.[1].enum[0] ?? shape.required?.[0] ?? shape.type;
  const { forms } = place.schema;
  return redrawn({ ...place, value: place.value ?? place.schema.default }, (value, change) => {
    const typeOf = Array.isArray(value) ? "array" : typeof value;
    const isIt = (one) => (tagOf(one) ? value?.[tagOf(one)[0]] === wordOf(one) : value === wordOf(one) || value?.[wordOf(one)] !== undefined || wordOf(one) === typeOf);
    const shape = forms.find(isIt);
    const chooser = select(place.path, forms.map((one, at) => [at, label(wordOf(one))]), forms.indexOf(shape), (at) => change(blank(forms[at])));
    chooser.ariaLabel = label(place.name) || t("Value");
    if (!shape || shape.enum) return [chooser];
    const word = wordOf(shape);
    const isWrapped = !tagOf(shape) && Object.keys(shape.properties ?? {}).length === 1;
    return [chooser, control(isWrapped
      ? within(place, word, shape.properties[word], { name: word, value: value[word], set: (now) => place.set({ [word]: now }) })
      : { ...place, schema: shape, value })];
  });
}

// ---- single values

const UNITS = { d: 86400000, h: 3600000, m: 60000, s: 1000, ms: 1 };

/** As tenant files have it. */
export function duration(ms) {
  const unit = ms ? Object.keys(UNITS).find((one) => ms % UNITS[one] === 0) : "s";
  return `${ms / UNITS[unit]}${unit}`;
}

function json(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

const scalar = (text) => (["number", "boolean", "string"].includes(typeof json(text)) ? json(text) : text);

/** `read` gives `undefined` for what it cannot. */
const WRITTEN = {
  duration: {
    write: duration,
    read: (text) => (/^(0|(\d+ ?(ms|[dhms]) ?)+)$/.test(text) ? [...text.matchAll(/(\d+) ?(ms|[dhms])/g)].reduce((sum, [, count, unit]) => sum + count * UNITS[unit], 0) : undefined),
    like: "30s, 5m, 1h30m, 2d",
  },
  hour: { write: hourOf, read: (text) => (/^\d\d?:[0-5]\d$/.test(text) ? text.split(":").reduce((hours, minutes) => hours * 60 + Number(minutes)) : undefined), like: "09:00" },
  number: { write: String, read: Number },
  string: { write: String, read: String },
  scalar: { write: (value) => (scalar(String(value)) === value ? String(value) : JSON.stringify(value)), read: scalar },
  json: { write: JSON.stringify, read: json, like: '{"a": 1}' },
};

function optionsOf({ schema, name, known }) {
  if (schema.enum) return schema.enum.filter((word) => word !== null).map((word) => [word, label(word)]);
  if (name === "weekday") return [1, 2, 3, 4, 5, 6, 7].map((day) => [day, weekday(day, "short")]);
  if (name === "time_zone") return [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])].map((zone) => [zone, zone]);
  return schema.type === "string" && known[schema.named === "SkillName" ? "skill" : (/^\^(\w+)_\[/.exec(schema.pattern)?.[1] ?? name)];
}

function single(place) {
  const { schema, name, set, isNeeded } = place;
  const value = place.value ?? schema.default;
  if (schema.type === "boolean") return make("input", { type: "checkbox", checked: Boolean(value), onchange: ({ target }) => set(target.checked) });
  const options = optionsOf(place);
  if (options) {
    const strange = value && options.every(([one]) => one !== value) ? [[value, value]] : [];
    const chosen = (one) => set(one === "" ? undefined : schema.type === "integer" ? Number(one) : one);
    const none = (isNeeded || schema.enum) && value && !schema.mayLack ? [] : [["", schema.enum ? t("(the default)") : ""]];
    return Object.assign(select("", [...none, ...strange, ...options], value, chosen), { required: isNeeded });
  }
  const whole = name.endsWith("_ms") ? "duration" : HOUR.test(name) ? "hour" : "number";
  const how = WRITTEN[schema.type === "integer" ? whole : schema.type] ?? WRITTEN.json;
  const isLong = how === WRITTEN.json || schema.maxLength > 2000 || ["when", "text", "say", "body"].includes(name) || String(value).includes("\n");
  const limits = { type: "number", min: schema.minimum ?? "", max: schema.maximum ?? "", step: schema.type === "integer" ? 1 : "any" };
  const made = how === WRITTEN.number ? make("input", limits) : isLong ? make("textarea", { rows: 2 }) : make("input");
  made.oninput = () => {
    const read = made.value === "" ? (isNeeded && schema.type === "string" ? "" : undefined) : how.read(made.value);
    const isWrong = made.value !== "" && read === undefined;
    made.setCustomValidity(isWrong ? t("Write it like this: {}", how.like) : "");
    // Not what it said on the way there: `1m` of `1m30`.
    set(isWrong ? place.value : read);
  };
  const required = isNeeded && (schema.type !== "string" || schema.minLength > 0);
  return Object.assign(made, { value: value == null ? "" : how.write(value), required, autocomplete: "off" });
}
