const DELAY_MS = 3000;

/**
 * Downloads the code that loads on demand into the HTTP cache, without running it. The tab can then open any screen
 * after its node has failed or was upgraded. Returns a function that cancels the downloads.
 */
export function prefetchChunks(): () => void {
  const controller = new AbortController();
  const paths = document.querySelector<HTMLMetaElement>("meta[name=kaiwa-chunks]")?.content.split(" ") ?? [];
  const timer = setTimeout(async () => {
    for (const path of paths) {
      // A chunk that fails here is requested again when a screen needs it.
      await fetch(path, { priority: "low", signal: controller.signal })
        .then((response) => response.blob())
        .catch(() => {});
    }
  }, DELAY_MS);
  return () => {
    clearTimeout(timer);
    controller.abort();
  };
}
