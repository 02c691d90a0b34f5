// The customer controls the stream. The frame's sandbox and policy stop scripts, navigation and requests to other
// sites. This module removes what they do not cover, such as connection hints.

import { EventType, type eventWithTime, IncrementalSource } from "@rrweb/types";

const TYPES = [EventType.Meta, EventType.FullSnapshot, EventType.Custom];
const SOURCES = [
  IncrementalSource.Mutation,
  IncrementalSource.Scroll,
  IncrementalSource.ViewportResize,
  IncrementalSource.Input,
  IncrementalSource.StyleSheetRule,
  IncrementalSource.StyleDeclaration,
  IncrementalSource.AdoptedStyleSheet,
  IncrementalSource.CustomElement,
];
const INVISIBLE_TAGS = /^(.*:)?(script|meta|base)$/i;
const EMBEDDING_TAGS = /^(.*:)?(object|embed|frame|video|audio|canvas)$/i;
const UNSAFE_ATTRIBUTES = /^(on.*|srcdoc|sandbox|allow|autofocus|referrerpolicy|rr_dataURL|rr_media.*)$/i;

function clean(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (key === "tagName") {
    const tag = String(value);
    return INVISIBLE_TAGS.test(tag) ? "template" : EMBEDDING_TAGS.test(tag) ? "div" : tag;
  }
  if (key !== "attributes" || !value || Array.isArray(value)) return value;
  const isSafe = ([name, text]: [string, unknown]) => {
    if (/^rel$/i.test(name)) return text === "stylesheet";
    // A named element would shadow the properties of its document or form.
    if (/^name$/i.test(name)) return this.tagName === "slot";
    return !UNSAFE_ATTRIBUTES.test(name);
  };
  return Object.fromEntries(Object.entries(value).filter(isSafe));
}

/** Parses a batch, keeping only the kinds of events that the widget sends. Throws unless it is an array of objects. */
export function parseEvents(json: string): eventWithTime[] {
  return (JSON.parse(json, clean) as eventWithTime[])
    .filter((event) =>
      event.type === EventType.IncrementalSnapshot ? SOURCES.includes(event.data.source) : TYPES.includes(event.type),
    )
    .map((event) => ({ ...event, timestamp: 0 }));
}
