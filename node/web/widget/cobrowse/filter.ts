// rrweb's own masking misses hidden inputs, editable text, file names and changes in shadow roots. Its events are
// therefore never sent as they are: this filter keeps the kinds that it knows, and checks every string in them.

import {
  EventType,
  type eventWithoutTime,
  type IMirror,
  IncrementalSource,
  type incrementalData,
  type mutationData,
  NodeType,
  type serializedNodeWithId,
} from "@rrweb/types";
import { asElement } from "../../sdk/cobrowse/elements";
import { AttributeFilter, FILLED } from "./attributes";
import type { FieldWatcher } from "./fields";
import { neighborsOf } from "./neighbors";
import { CHOICES, OWN_ELEMENTS, type Regions } from "./regions";
import { StyleFilter } from "./styles";
import { maskText } from "./text";

const BLOCKED_STYLE =
  "background: repeating-linear-gradient(135deg, #8883 0 6px, #8881 6px 12px); box-sizing: border-box";

/** Returns the style that keeps an empty box where a blocked element is. */
function boxStyle(element: Element): string {
  if (element.matches(OWN_ELEMENTS)) return "display: none";
  const { display, position, inset, margin } = getComputedStyle(element);
  const { width, height } = element.getBoundingClientRect();
  return `${BLOCKED_STYLE}; display: ${display === "inline" ? "inline-block" : display}; position: ${position};
    inset: ${inset}; margin: ${margin}; width: ${width}px; height: ${height}px`;
}

export function attributeEvent(attributes: mutationData["attributes"]): eventWithoutTime {
  const data = { source: IncrementalSource.Mutation as const, attributes, adds: [], removes: [], texts: [] };
  return { type: EventType.IncrementalSnapshot, data };
}

/** Turns rrweb's events into what the agent may see. It reads the live page, so it must run as each event is emitted. */
export class EventFilter {
  /** The popovers that the agent has. rrweb does not record whether they are open. */
  readonly popovers = new Set<Element>();
  readonly #mirror: IMirror<Node>;
  readonly #regions: Regions;
  readonly #fields: FieldWatcher;
  readonly #styles: StyleFilter;
  readonly #attributes: AttributeFilter;
  /** The last state of each field. Sending it again would reveal the number and rhythm of keystrokes. */
  readonly #inputs = new Map<number, string>();
  /** The same for each element's last change of attributes. React copies every keystroke to the `value` attribute. */
  readonly #lastChanges = new WeakMap<Node, string>();
  /** The last style of each blocked element. */
  readonly #boxes = new Map<Element, string>();

  constructor(mirror: IMirror<Node>, regions: Regions, fields: FieldWatcher) {
    this.#mirror = mirror;
    this.#regions = regions;
    this.#fields = fields;
    this.#styles = new StyleFilter(fields.typed);
    this.#attributes = new AttributeFilter(fields.typed, this.#styles);
  }

  /** Returns the event to send instead of `event`, if any. */
  apply(event: eventWithoutTime): eventWithoutTime | undefined {
    this.#regions.refresh();
    switch (event.type) {
      case EventType.Meta:
        return { type: event.type, data: { href: "", width: event.data.width, height: event.data.height } };
      case EventType.FullSnapshot: {
        this.#fields.scan();
        const [node] = this.#node(event.data.node);
        return node && { type: event.type, data: { node, initialOffset: event.data.initialOffset } };
      }
      case EventType.IncrementalSnapshot: {
        const data = this.#change(event.data);
        return data && { type: event.type, data };
      }
      default:
        return undefined;
    }
  }

  /** Returns an event for the blocked elements whose size or place has changed, which rrweb does not observe. */
  updateBoxes(): eventWithoutTime | undefined {
    const attributes: mutationData["attributes"] = [];
    for (const [element, previous] of this.#boxes) {
      const style = element.isConnected && boxStyle(element);
      if (style) this.#boxes.set(element, style);
      else this.#boxes.delete(element);
      if (style && style !== previous) attributes.push({ id: this.#mirror.getId(element), attributes: { style } });
    }
    return attributes.length ? attributeEvent(attributes) : undefined;
  }

  #change(data: incrementalData): incrementalData | undefined {
    const sheet = (css?: string) => css && this.#styles.sheet(css);
    const rule = <Added extends { rule: string }>(added: Added) => ({ ...added, rule: this.#styles.sheet(added.rule) });
    switch (data.source) {
      case IncrementalSource.Mutation:
        return this.#mutation(data);
      case IncrementalSource.ViewportResize:
      case IncrementalSource.CustomElement:
        return data;
      case IncrementalSource.Scroll:
        return this.#isShared(data.id) ? data : undefined;
      case IncrementalSource.Input:
        return this.#input(data.id);
      case IncrementalSource.StyleSheetRule:
        return {
          ...data,
          adds: data.adds?.map(rule),
          replace: sheet(data.replace),
          replaceSync: sheet(data.replaceSync),
        };
      case IncrementalSource.StyleDeclaration: {
        const declaration = `${data.set?.property}:${data.set?.value}`;
        return sheet(declaration) === declaration ? data : undefined;
      }
      case IncrementalSource.AdoptedStyleSheet:
        if (asElement(this.#mirror.getNode(data.id))?.matches(OWN_ELEMENTS)) return undefined;
        return { ...data, styles: data.styles?.map(({ styleId, rules }) => ({ styleId, rules: rules.map(rule) })) };
      default:
        return undefined;
    }
  }

  #isShared(id: number): boolean {
    return !["blocked", "omitted"].includes(this.#regions.of(this.#mirror.getNode(id)));
  }

  #input(id: number): incrementalData | undefined {
    const field = this.#mirror.getNode(id) as HTMLInputElement | null;
    this.#fields.read(field);
    if (!field || !this.#isShared(id) || field.matches("select, [type=hidden], [type=file]")) return undefined;
    const isAllowed = this.#regions.of(field) === "allowed";
    const text = this.#attributes.value(field, "value", field.value, isAllowed) ?? "";
    if (field.matches("[type=checkbox], [type=radio]") && !isAllowed) return undefined;
    const isChecked = field.checked === true;
    if (this.#inputs.get(id) === text + isChecked) return undefined;
    this.#inputs.set(id, text + isChecked);
    return { source: IncrementalSource.Input, id, text, isChecked };
  }

  #mutation(data: mutationData): mutationData | undefined {
    // A field can arrive together with text that repeats its value.
    if (data.isAttachIframe) this.#fields.scan();
    for (const { node } of data.adds) this.#fields.read(this.#mirror.getNode(node.id));
    const changes = {
      adds: data.adds.flatMap((add) => this.#node(add.node).map((node) => ({ ...add, node }))),
      removes: data.removes.filter(({ parentId }) => !this.#mirror.has(parentId) || this.#isShared(parentId)),
      texts: data.texts
        .filter(({ id }) => this.#isShared(id))
        .map(({ id, value }) => ({ id, value: this.#text(id, value ?? "") })),
      attributes: data.attributes
        .filter(({ id }) => this.#isShared(id))
        .map(({ id, attributes }) => ({ id, attributes: this.#attributesOf(id, attributes) }))
        .filter(({ id, attributes }) => this.#isNewChange(id, attributes)),
    };
    if (Object.values(changes).every(({ length }) => length === 0)) return undefined;
    return { source: data.source, isAttachIframe: data.isAttachIframe, ...changes };
  }

  #isNewChange(id: number, attributes: object): boolean {
    const [node, change] = [this.#mirror.getNode(id), JSON.stringify(attributes)];
    // An empty change would still tell which option or checkbox was chosen.
    if (!node || change === "{}" || change === this.#lastChanges.get(node)) return false;
    this.#lastChanges.set(node, change);
    return true;
  }

  /** Returns a filtered copy of a node, or nothing. */
  #node(node: serializedNodeWithId): serializedNodeWithId[] {
    const live = this.#mirror.getNode(node.id);
    if (live) this.#lastChanges.delete(live);
    const exposure = this.#regions.of(live);
    if (exposure === "omitted") return [];
    if (node.type === NodeType.DocumentType) return [node];
    if (node.type === NodeType.Text) return [{ ...node, textContent: this.#text(node.id, node.textContent) }];
    if (node.type !== NodeType.Document && node.type !== NodeType.Element) return [{ ...node, textContent: "" }];
    // Children come first, because the attributes of the root element depend on the style sheets in it.
    const childNodes = node.childNodes.flatMap((child) => this.#node(child));
    if (node.type === NodeType.Document) return [{ ...node, childNodes }];
    if (exposure === "blocked") {
      const attributes = {
        ...this.#attributesOf(node.id, (live as Element).matches(CHOICES) ? {} : { class: node.attributes.class }),
        style: boxStyle(live as Element),
      };
      this.#boxes.set(live as Element, attributes.style);
      return [{ ...node, childNodes, attributes }];
    }
    return [{ ...node, childNodes, attributes: this.#attributesOf(node.id, node.attributes) }];
  }

  #text(id: number, text: string): string {
    const node = this.#mirror.getNode(id);
    const parent = node?.parentElement?.localName;
    if (node?.nodeType !== Node.TEXT_NODE || parent === "script") return "";
    if (parent === "style") return this.#styles.sheet(text);
    if (parent === "textarea") return text && FILLED;
    if (this.#regions.of(node) !== "allowed") return maskText(text);
    const { typed } = this.#fields;
    return typed.fragments.size && text.trim() ? typed.redactBetween(text, neighborsOf(node as Text)) : text;
  }

  #attributesOf(id: number, attributes: Record<string, unknown>): Record<string, string | null> {
    const element = asElement(this.#mirror.getNode(id));
    const filtered: Record<string, string | null> = {};
    if (!element) return filtered;
    if (element.popover) this.popovers.add(element);
    // The placeholder of a text area belongs to the page, although its content is private.
    const isAllowed = this.#regions.of(element.localName === "textarea" ? element.parentNode : element) === "allowed";
    for (const [name, recorded] of Object.entries(attributes)) {
      // Even the removal of these attributes tells which option was chosen.
      if (name === "selected" || (!isAllowed && name.endsWith("checked"))) continue;
      // rrweb describes some changes of `style` as an object of properties.
      const value = typeof recorded === "object" && recorded ? absoluteStyle(element) : recorded;
      filtered[name] = value == null ? null : this.#attributes.value(element, name, String(value), isAllowed);
    }
    return filtered;
  }
}

function absoluteStyle({ style, baseURI }: HTMLElement): string {
  return style.cssText.replace(/url\("([^"#][^"]*)"\)/g, (_, url) =>
    URL.canParse(url, baseURI) ? `url("${new URL(url, baseURI)}")` : "none",
  );
}
