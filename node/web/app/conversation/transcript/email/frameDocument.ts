/**
 * Fills and measures the frame that shows an HTML email. The server has sanitized the HTML, and the frame's policy
 * (`src/email_frame.rs`) blocks scripts and requests. The code here is about presentation.
 */
import fontUrl from "@fontsource-variable/inter/files/inter-latin-wght-normal.woff2?url";
import { safeUrl } from "../../links";
import defaults from "./frame.css?inline";

/** An email that needs to shrink further scrolls sideways instead. */
const ZOOM_MIN = 0.4;
/** A taller email scrolls within its frame. */
const HEIGHT_MAX_PX = 100_000;
/** A taller email is split between printed pages. */
const LONG_PX = 500;
/** Images up to this size are spacers or tracking pixels. */
const SPACER_PX = 3;
const REMOTE = /^\s*(https?:)?\/\//i;
const CSS_URL = /url\(\s*(?:"([^"]*)"|'([^']*)'|([^()\s]+))\s*\)/gi;
/** Lengths that depend on the frame's height, which itself depends on the content. */
const VIEWPORT_HEIGHT = /([\s:(,][\d.]+)[dsl]?v(?:h|b|min|max)\b/gi;
const NO_BACKGROUND = ["rgba(0, 0, 0, 0)", "rgb(255, 255, 255)"];
const PLACEHOLDER = `data:image/svg+xml,${encodeURIComponent(
  '<svg xmlns="http://www.w3.org/2000/svg" width="24" height="24"/>',
)}`;

export interface RenderOptions {
  html: string;
  /** The URLs of inline images by their `cid:` URL. */
  images: ReadonlyMap<string, string>;
  showsRemoteImages: boolean;
  showsQuotes: boolean;
  isDark: boolean;
}

/** What an email contains that the user can reveal. */
export interface Findings {
  hasRemoteImages: boolean;
  hasQuotes: boolean;
}

const force = (element: HTMLElement, property: string, value: string) =>
  element.style.setProperty(property, value, "important");

/** Points images at their inline files and removes blocked ones. Returns whether there are remote images. */
function resolveImages(root: DocumentFragment, { images, showsRemoteImages }: RenderOptions): boolean {
  let hasRemote = false;
  function resolve(url: string): string | undefined {
    if (!REMOTE.test(url)) return url.startsWith("data:") ? url : images.get(url);
    hasRemote = true;
    return showsRemoteImages ? url : undefined;
  }
  const resolveCss = (css: string) =>
    css.replace(VIEWPORT_HEIGHT, "$1px").replace(CSS_URL, (all, double?: string, single?: string, bare?: string) => {
      const url = resolve(double ?? single ?? bare ?? "");
      if (!url) return "none";
      return url.startsWith("blob:") ? `url("${url}")` : all;
    });

  for (const sheet of root.querySelectorAll("style")) sheet.textContent = resolveCss(sheet.textContent ?? "");
  for (const element of root.querySelectorAll("[style]"))
    element.setAttribute("style", resolveCss(element.getAttribute("style") ?? ""));
  for (const element of root.querySelectorAll("[background]"))
    element.setAttribute("background", resolve(element.getAttribute("background") ?? "") ?? "");
  for (const image of root.querySelectorAll("img")) {
    const url = resolve(image.getAttribute("src") ?? "");
    image.src = url ?? PLACEHOLDER;
    if (url) continue;
    // The browser's own rendering of a description cuts it off, and keeps a table from narrowing.
    if (image.alt.trim())
      image.replaceWith(Object.assign(root.ownerDocument.createElement("email-image"), { textContent: image.alt }));
    else image.toggleAttribute("data-absent", image.width > SPACER_PX && image.height > SPACER_PX);
  }
  return hasRemote;
}

function resolveLinks(root: DocumentFragment): void {
  for (const link of root.querySelectorAll<HTMLAnchorElement>("a, area")) {
    const url = safeUrl(link.getAttribute("href") ?? undefined);
    // The title shows the real destination, whatever the text claims.
    if (url) Object.assign(link, { title: url, target: "_blank", rel: "noopener noreferrer" });
    else link.removeAttribute("href");
  }
}

/** Lightens the text of an email without backgrounds. Returns false for a designed email, which needs a white page. */
function adaptToDark(body: HTMLElement): boolean {
  const elements = [body, ...body.querySelectorAll<HTMLElement>("*")].map((element) => {
    const { color, backgroundColor, backgroundImage } = getComputedStyle(element);
    return { element, color, isPainted: backgroundImage !== "none" || !NO_BACKGROUND.includes(backgroundColor) };
  });
  if (elements.some(({ element, isPainted }) => isPainted && element.getClientRects().length > 0)) return false;
  if (!CSS.supports("color", "oklch(from red l c h)")) return false;
  for (const { element, color } of elements) {
    force(element, "color", `oklch(from ${color} clamp(0.78, 1.2 - l, 0.95) c h)`);
    // A transparent logo is drawn for a white page.
    const isImage = element.matches("img[src]") && element.getAttribute("src") !== PLACEHOLDER;
    force(element, "background-color", isImage ? "white" : "transparent");
  }
  return true;
}

/** The document of a loaded email frame. */
export class FrameDocument {
  readonly #frame: HTMLIFrameElement;
  readonly #body: HTMLElement;
  readonly #template: HTMLTemplateElement;
  readonly #viewport: HTMLElement;
  readonly #content: HTMLElement;

  /** Returns `undefined` if the frame shows anything else, such as a proxy's error page. */
  static open(frame: HTMLIFrameElement): FrameDocument | undefined {
    const page = frame.contentDocument;
    return page?.documentElement.id === "email-frame" ? new FrameDocument(frame, page) : undefined;
  }

  private constructor(frame: HTMLIFrameElement, page: Document) {
    this.#frame = frame;
    this.#body = page.body;
    this.#template = page.createElement("template");
    // The email's rules for `div` do not match custom elements.
    this.#viewport = page.body.appendChild(page.createElement("email-viewport"));
    this.#content = this.#viewport.appendChild(page.createElement("email-content"));
    this.#content.dir = "auto";
    const font = `@font-face { font-family: Inter; font-weight: 100 900; font-display: swap; src: url("${fontUrl}") }`;
    page.head.appendChild(page.createElement("style")).textContent = font + defaults;
    const reset = "margin: 0 !important; padding: 0 !important; background: none !important";
    page.documentElement.style.cssText = `${reset}; overflow: hidden !important; color-scheme: light !important`;

    // Events do not leave a frame, but the application's shortcuts and its drop zone need them.
    const forward = (event: Event, copy: Event) => frame.dispatchEvent(copy) || event.preventDefault();
    page.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" && event.key !== "Tab") forward(event, new KeyboardEvent(event.type, event));
    });
    for (const type of ["dragover", "dragleave", "drop"] as const)
      page.addEventListener(type, (event) => forward(event, new DragEvent(type, event)));
    page.addEventListener("click", ({ target }) => {
      const image = (target as Element).closest<HTMLImageElement>("img[src^='blob:']:not(a[href] *)");
      if (image) open(image.src, "_blank", "noopener");
    });
  }

  /** Replaces the content, and fits the frame to it. */
  render(options: RenderOptions): Findings {
    // A template loads nothing.
    this.#template.innerHTML = options.html;
    const root = this.#template.content;
    const hasRemoteImages = resolveImages(root, options);
    resolveLinks(root);
    const quotes = root.querySelectorAll<HTMLElement>("[data-quote]");
    if (!options.showsQuotes) for (const quote of quotes) force(quote, "display", "none");

    this.#body.style.cssText = "";
    for (const property of ["margin", "padding", "min-width", "border"]) force(this.#body, property, "0");
    force(this.#body, "width", "auto");
    this.#viewport.style.cssText = `display: block; overflow: auto; contain: paint; max-height: ${HEIGHT_MAX_PX}px`;
    this.#content.style.cssText = "display: flow-root";
    this.#content.replaceChildren(root);
    this.#frame.toggleAttribute("data-paper", options.isDark && !adaptToDark(this.#body));
    this.#fit();
    return { hasRemoteImages, hasQuotes: quotes.length > 0 };
  }

  /** Keeps the frame fitted as images load and the window changes, until the returned function is called. */
  watch(): () => void {
    let request = 0;
    const observer = new ResizeObserver(() => {
      cancelAnimationFrame(request);
      request = requestAnimationFrame(() => this.#fit());
    });
    observer.observe(this.#frame);
    observer.observe(this.#content);
    return () => {
      observer.disconnect();
      cancelAnimationFrame(request);
    };
  }

  /** Narrows fixed widths first, which keeps the text readable, and shrinks what is still too wide. */
  #fit(): void {
    const [viewport, content] = [this.#viewport, this.#content];
    viewport.style.minHeight = content.style.zoom = "";
    for (const element of content.querySelectorAll("[data-wide]")) element.removeAttribute("data-wide");
    const width = viewport.offsetWidth;
    if (width === 0) return;
    const candidates = content.querySelectorAll<HTMLElement>(viewport.scrollWidth > width ? "*" : "img[src]");
    // Parts that are a little narrower than the frame still overflow with the padding around them.
    const wide = [...candidates].filter(
      (element) => element.offsetWidth > width * 0.8 && element.getAttribute("src") !== PLACEHOLDER,
    );
    for (const element of wide) element.setAttribute("data-wide", "");
    if (viewport.scrollWidth > width)
      content.style.zoom = String(Math.max(ZOOM_MIN, (width - 2) / viewport.scrollWidth));
    const scrollbar = viewport.offsetHeight - viewport.clientHeight;
    const height = Math.min(HEIGHT_MAX_PX, viewport.scrollHeight + scrollbar + 1);
    viewport.style.minHeight = this.#frame.style.height = `${height}px`;
    this.#frame.parentElement?.style.setProperty("--height", `${height}px`);
    this.#frame.toggleAttribute("data-long", height > LONG_PX);
  }
}
