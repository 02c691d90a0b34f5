import type { Schemas } from "@kaiwa/sdk";
import { getSession } from "@/data";

const widgetId = (name: string) => `${getSession().tenant}/${encodeURIComponent(name)}`;

export const snippetOf = (name: string) =>
  `<script async src="${location.origin}/widget.js" data-widget="${widgetId(name)}"></script>`;

/** Returns the allowed origins besides this application's own, which serves the test page. */
export const websitesOf = ({ origins }: Schemas["Widget"]) => origins.filter((origin) => origin !== location.origin);

/** Returns the URL of an empty page with the widget, if the widget allows that page. */
export function testPageOf(name: string, { origins }: Schemas["Widget"]): string | undefined {
  return origins.includes("*") || origins.includes(location.origin) ? `/try#${widgetId(name)}` : undefined;
}
