import type { Schemas } from "@kaiwa/sdk";
import type { Attributes } from "../context";
import { h, memo, setChildren } from "../dom";
import { formatMoment, formatWait } from "../format";
import { labelOf, t, translated } from "../i18n";
import type { Messenger } from "../messenger";
import { report } from "../parts";

type Availability = Schemas["Availability"];
const MAX_AGE_MS = 30_000;

/** Returns a headline and an explanation. */
export function describeAvailability(
  { settings }: Messenger,
  availability: Availability,
): [string, string | undefined] {
  const { open, staffed, can_wait, opens_at_ms } = availability;
  const text = availability.text && labelOf(availability.text, settings?.translations);
  if (open && !can_wait) return [text ?? t("availability.busy"), undefined];
  if (open && staffed) return [t("availability.online"), text ?? formatWait(availability)];
  const offline = opens_at_ms
    ? t("availability.until", { time: formatMoment(opens_at_ms) })
    : t("availability.offline");
  // The queue's text may lack a translation, so the widget's own comes first.
  const custom = translated(settings?.widget.away_message) ?? text;
  return [
    open ? t("availability.away") : offline,
    can_wait ? (custom ?? t("availability.leaveMessage")) : (text ?? undefined),
  ];
}

/** Shows whether agents are available in the queue that a conversation with `attributes` would enter. */
export function availabilityView(messenger: Messenger, attributes: () => Attributes) {
  const element = h("div", { id: "availability", role: "status" });
  let routed: Availability | undefined;
  let requestedAt = -Infinity;
  const draw = memo((headline: string, detail: string | undefined) =>
    setChildren(element, h("strong", {}, headline), detail && h("p", { className: "muted" }, detail)),
  );

  async function refresh() {
    const { chat } = messenger;
    if (chat?.connection.status !== "connected") return;
    const now = performance.now();
    requestedAt = now;
    const query = new URLSearchParams({ attributes: JSON.stringify({ ...attributes(), ...chat.widgetAttribute }) });
    const result = await chat.http.json<Availability>("GET", `/v1/availability?${query}`).catch(report);
    if (requestedAt === now) routed = result;
    messenger.update();
  }

  const current = () => routed ?? messenger.settings?.availability;

  function update() {
    if (messenger.isOpen && performance.now() - requestedAt > MAX_AGE_MS) void refresh();
    const availability = current();
    if (!availability) return;
    element.classList.toggle("online", availability.staffed && availability.can_wait);
    draw(...describeAvailability(messenger, availability));
  }

  return { element, update, refresh, current };
}
