// `/widget.js`, the script that sites embed. It requests the settings and all of the widget's chunks at once.

import type { CommandQueue } from "./api";

/** The paths of the entry chunk and its imports, which the build fills in. */
declare const WIDGET_CHUNKS: string[];

const { src, dataset } = document.currentScript as HTMLScriptElement;
const page = window as { kaiwa?: CommandQueue };
// An element with the ID `kaiwa` also appears as `window.kaiwa`.
if (!page.kaiwa?.push) page.kaiwa = [];
const queue = page.kaiwa;

// Turbo and htmx run the script again on each navigation.
if (!queue.isClaimed) {
  queue.isClaimed = true;
  const { origin } = new URL(src);
  const chunks = WIDGET_CHUNKS.map((path) => import(`${origin}/${path}`));
  Promise.all([fetch(`${origin}/v1/widgets/${dataset.widget}`), ...chunks])
    .then(([response, entry]) => (entry as typeof import("./index")).start(origin, dataset, response))
    .catch((error) => {
      queue.isClaimed = false;
      console.error("kaiwa: failed to load:", error);
    });
}
