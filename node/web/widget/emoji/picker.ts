// The emoji picker of the widget and the inbox. It depends on the catalogs and components of neither.

import { groups, names } from "virtual:emoji";
import { Apple, Car, Flag, Hand, Heart, Lightbulb, PawPrint, Smile, Volleyball } from "lucide";
import { readStored, writeStored } from "../../sdk/storage";
import { addStyles, h, icon, isComposing, setChildren, setText } from "../dom";
import { fold } from "../fold";
import css from "./picker.css?inline";
import { search } from "./search";

const GROUP_ICONS = [Smile, Hand, PawPrint, Apple, Car, Volleyball, Lightbulb, Heart, Flag];
/** The same as in `picker.css`. */
const COLUMNS = 8;
const RECENT_MAX = 2 * COLUMNS;
const RESULTS_MAX = 12 * COLUMNS;
const TONES = ["\u{1f3fb}", "\u{1f3fc}", "\u{1f3fd}", "\u{1f3fe}", "\u{1f3ff}"];
const STORAGE_KEY = "kaiwa:emoji";

export interface PickerOptions {
  /** The tag of the language for names and search. English is searched too. */
  language: string;
  labels: Record<"search" | "recent" | "none" | "tone", string>;
  onPick(emoji: string): void;
}

interface Preferences {
  /** The latest first, without skin tones. */
  recent?: string[];
  tone?: string;
}

/** Reads the stored preferences, and applies `change`. Where storage is blocked, there are none. */
function preferences(change?: Preferences): Preferences {
  try {
    const value = { ...readStored<Preferences>(STORAGE_KEY, localStorage), ...change };
    if (change) writeStored(STORAGE_KEY, value, localStorage);
    return value;
  } catch {
    return {};
  }
}

async function load(language: string) {
  const [{ default: english }, { default: own }] = await Promise.all([names.en(), (names[language] ?? names.en)()]);
  const all = groups
    .flatMap((lines, group) => lines.map((line) => ({ group, forms: line.split("|") })))
    .map(({ group, forms: [plain = "", toned] }, index) => {
      const line = own.emoji[index] ?? "";
      const terms = fold(own === english ? line : `${line}|${english.emoji[index]}`).split("|");
      return { group, plain, toned, name: line.split("|")[0], terms };
    });
  return { all, own, lang: own === english ? "en" : language };
}

/** Returns the button that an arrow key leads to, or `undefined` at an edge. Each section starts a new row. */
function neighbor(sections: HTMLElement[][], from: HTMLElement, rowStep: number, step: number) {
  if (step) return sections.flat()[sections.flat().indexOf(from) + step];
  const rows = sections.flatMap((buttons) =>
    buttons.flatMap((_, index) => (index % COLUMNS ? [] : [buttons.slice(index, index + COLUMNS)])),
  );
  const at = rows.findIndex((row) => row.includes(from));
  const row = rows[at + rowStep];
  return row?.[rows[at]?.indexOf(from) ?? 0] ?? row?.at(-1);
}

/** Creates a picker, and adds its styles to `root`. Rejects if the names of the emoji cannot be downloaded. */
export async function createPicker(root: DocumentOrShadowRoot, { language, labels, onPick }: PickerOptions) {
  const { all, own, lang } = await load(language);
  addStyles(root, css);
  const { recent = [], tone: storedTone = "" } = preferences();
  let group = 0;
  let sections: HTMLElement[][] = [];

  const field = h("input", { type: "search", placeholder: labels.search, "aria-label": labels.search, oninput: draw });
  const tone = h(
    "select",
    { title: labels.tone, "aria-label": labels.tone },
    h("option", { value: "" }, "✋"),
    ...TONES.map((value, index) => h("option", { value, lang, "aria-label": own.tones[index] }, `✋${value}`)),
  );
  tone.value = TONES.includes(storedTone) ? storedTone : "";
  tone.onchange = () => {
    preferences({ tone: tone.value });
    draw();
  };
  const tabs = GROUP_ICONS.map((shapes, index) => {
    const title = own.groups[index];
    const onclick = () => {
      [group, field.value] = [index, ""];
      draw();
    };
    const radio = h("input", { type: "radio", name: "emoji-group", checked: !index, "aria-label": title, onclick });
    return h("label", { title, lang }, icon(shapes), radio);
  });
  const list = h("div", { className: "emoji-list" });
  const status = h("p", { role: "status" });

  function button({ plain, toned, name }: (typeof all)[number]) {
    const emoji = toned && tone.value ? toned.replaceAll("~", tone.value) : plain;
    const onclick = () => {
      preferences({ recent: [plain, ...recent.filter((other) => other !== plain)].slice(0, RECENT_MAX) });
      onPick(emoji);
    };
    return h("button", { type: "button", tabIndex: -1, title: name, "aria-label": name, onclick }, emoji);
  }

  function draw(): void {
    const used = group ? [] : recent.flatMap((emoji) => all.find(({ plain }) => plain === emoji) ?? []);
    const content: [title: string | undefined, typeof all][] = field.value.trim()
      ? [[undefined, search(all, field.value).slice(0, RESULTS_MAX)]]
      : [
          [labels.recent, used],
          [own.groups[group], all.filter((emoji) => emoji.group === group)],
        ];
    const shown = content.filter(([, emoji]) => emoji.length);
    sections = shown.map(([, emoji]) => emoji.map(button));
    const groupOf = ([title]: (typeof shown)[number], index: number) =>
      h(
        "div",
        { role: "group", "aria-label": title },
        title && h("p", { "aria-hidden": true }, title),
        h("div", { className: "emoji-grid", lang }, ...(sections[index] ?? [])),
      );
    setChildren(list, ...shown.map(groupOf), status);
    setText(status, shown.length ? "" : labels.none);
    sections[0]?.[0]?.setAttribute("tabindex", "0");
    list.scrollTop = 0;
  }

  field.onkeydown = (event) => {
    if (isComposing(event) || !["ArrowDown", "Enter"].includes(event.key)) return;
    // Enter would also submit a form around the picker.
    event.preventDefault();
    sections[0]?.[0]?.[event.key === "Enter" ? "click" : "focus"]();
  };
  list.addEventListener("focusin", ({ target }) => {
    for (const one of sections.flat()) one.tabIndex = one === target ? 0 : -1;
  });
  list.onkeydown = (event) => {
    const forward = getComputedStyle(list).direction === "rtl" ? -1 : 1;
    const rowStep = { ArrowUp: -1, ArrowDown: 1 }[event.key] ?? 0;
    const step = { ArrowLeft: -forward, ArrowRight: forward }[event.key] ?? 0;
    if (rowStep || step) {
      event.preventDefault();
      (neighbor(sections, event.target as HTMLElement, rowStep, step) ?? (rowStep < 0 ? field : undefined))?.focus();
    } else if (/^\S$/.test(event.key) && !event.ctrlKey && !event.metaKey && !event.altKey) {
      // The character goes to the field, and must not run a shortcut of the page.
      event.stopPropagation();
      field.focus();
    }
  };
  const tabList = h("div", { className: "emoji-tabs" }, ...tabs);
  tabList.onkeydown = (event) => {
    if (event.key === "Enter") event.preventDefault();
  };
  draw();

  const element = h(
    "div",
    { className: "emoji-picker" },
    h("div", { className: "emoji-bar" }, field, tone),
    list,
    tabList,
  );
  // On a touch screen, the keyboard would cover the emoji.
  const focus = () => (matchMedia("(pointer: coarse)").matches ? sections[0]?.[0] : field)?.focus();
  return { element, focus };
}
