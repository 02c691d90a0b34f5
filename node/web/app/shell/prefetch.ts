const DELAY_MS = 3000;

/**
 * Downloads the code that loads on demand into the HTTP cache, without running it. The tab can then open any screen
 * after its node has failed or was upgraded. Returns a function that cancels the downloads.
 */
export function prefetchChunks(): () => void {
  const controller = new AbortController();
  const list = document.querySelector<HTMLMetaElement>("meta[name=kaiwa-chunks]")?.content;
  // A chunk that fails here is requested again when a screen needs it.
  const download = (path: string) =>
    fetch(path, { priority: "low", signal: controller.signal })
      .then((response) => (response.ok ? response.text() : undefined))
      .catch(() => undefined);
  const timer = setTimeout(async () => {
    if (!list) return;
    for (const path of (await download(list))?.split(" ") ?? []) await download(path);
  }, DELAY_MS);
  return () => {
    clearTimeout(timer);
    controller.abort();
  };
}
