import { after } from "@kaiwa/sdk";

/** `public/sw.js` serves the application from this cache. It holds no one's data. */
const CACHE = "kaiwa:application";
/** Any of the application's paths gives the same document. */
const DOCUMENT = "/inbox";
const UNHASHED = ["/theme.js", "/icon.svg", "/icon-192.png", "/manifest.webmanifest", "/email-frame"];
/** Over HTTP/1.1, this leaves half of the browser's connections to the API. */
const DOWNLOADS_MAX = 3;
const RETRY_MS = 60_000;
const ATTEMPTS = 3;

const listIn = (page: Document) => page.querySelector<HTMLMetaElement>("meta[name=kaiwa-chunks]")?.content;
const listOf = async (page?: Response) =>
  page && listIn(new DOMParser().parseFromString(await page.clone().text(), "text/html"));
const pathOf = ({ url }: Request) => new URL(url).pathname;
const pathsIn = async (list?: Response) => (await list?.text())?.split(" ") ?? [];

/** Downloads a file into the cache, or without one into the HTTP cache. Resolves to whether it did. */
async function keep(path: string, cache?: Cache): Promise<boolean> {
  try {
    const response = await fetch(path, { priority: "low" });
    if (response.ok) await (cache ? cache.put(path, response) : response.blob());
    return response.ok;
  } catch {
    return false;
  }
}

/** Makes this version the one that starts offline. Only the one that it replaces stays, for the tabs that still run it. */
async function commit(cache: Cache, list: string, paths: string[]): Promise<boolean> {
  // The document is stored again each time, because its policy lists the cluster's nodes.
  const page = await fetch(DOCUMENT);
  // During an upgrade, the node that answers may have another version.
  if (!page.ok || (await listOf(page)) !== list) return false;
  const previous = await listOf(await cache.match(DOCUMENT, { ignoreVary: true }));
  if (previous !== list) await cache.addAll(UNHASHED);
  await cache.put(DOCUMENT, page);
  if (!previous || previous === list) return true;
  const older = await pathsIn(await cache.match(previous, { ignoreVary: true }));
  const used = new Set([DOCUMENT, ...UNHASHED, list, ...paths, previous, ...older]);
  for (const request of await cache.keys()) if (!used.has(pathOf(request))) await cache.delete(request);
  return true;
}

async function download(list: string, cache?: Cache): Promise<boolean> {
  const cached = new Set((await cache?.keys())?.map(pathOf));
  if (!cached.has(list) && !(await keep(list, cache))) return false;
  const paths = await pathsIn(await (cache ? cache.match(list, { ignoreVary: true }) : fetch(list)));
  const missing = paths.filter((path) => !cached.has(path));
  let isComplete = paths.length > 0;
  async function drain() {
    for (let path = missing.shift(); path; path = missing.shift()) if (!(await keep(path, cache))) isComplete = false;
  }
  await Promise.all(Array.from({ length: cache ? DOWNLOADS_MAX : 1 }, drain));
  return cache && isComplete ? commit(cache, list, paths) : isComplete;
}

/**
 * Downloads the code that loads on demand, without running it. The tab can then open any screen after its node has failed
 * or was upgraded. With a service worker, the application can also start offline. Without one, only the HTTP cache has it.
 */
export async function keepApplication(attempt = 1): Promise<void> {
  const list = listIn(document);
  if (!list) return;
  const worker = await navigator.serviceWorker?.register("/sw.js").catch(() => navigator.serviceWorker.controller);
  // The lock keeps a tab from deleting what another is still collecting.
  const work = worker
    ? navigator.locks.request(CACHE, async () => download(list, await caches.open(CACHE)))
    : download(list);
  const isComplete = await work.catch(() => false);
  if (!isComplete && attempt < ATTEMPTS) after(RETRY_MS, () => keepApplication(attempt + 1));
}
