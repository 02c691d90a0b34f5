// The badge that tells agents whether an address or attribute is verified.

import { make } from "/web/parts.js";

/** Takes the API's `{ verified, source }`. The source is shown as a tooltip. */
export function badge(say, { verified, source }) {
  const className = `verification ${verified ? "is-verified" : "is-unverified"}`;
  return make("span", { className, title: say.sources[source] ?? source }, verified ? say.verified : say.unverified);
}
