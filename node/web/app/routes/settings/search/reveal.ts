/** Takes the user to a field, whichever form renders it. */
import { queryClient } from "@/data";
import { t } from "@/i18n";
import { followLink } from "@/navigation/links";
import { toast } from "@/ui";
import styles from "./Search.module.css";

const STEP_MS = 100;
/** The number of steps without loading after which the page counts as complete. */
const SETTLED_STEPS = 3;
/** How long the user has to choose the item that has the field. */
const PATIENCE_MS = 60_000;
const HIGHLIGHT_MS = 2500;
const CONTROL = "summary, input:not([type=hidden], [hidden]), textarea, button, [contenteditable=true]";

let timer: ReturnType<typeof setInterval> | undefined;

function show(label: HTMLElement): void {
  for (let parent = label.parentElement; parent; parent = parent.parentElement) {
    if (parent instanceof HTMLDetailsElement) parent.open = true;
  }
  const box = label.closest<HTMLElement>(label.matches("h2") ? "section" : "div[data-rac], details") ?? label;
  box.scrollIntoView({ block: box.offsetHeight > innerHeight / 2 ? "start" : "center" });
  // A card gets the focus itself, because its first control may delete something.
  const control = label.matches("h2") ? null : box.querySelector<HTMLElement>(CONTROL);
  if (!control) box.tabIndex = -1;
  (control ?? box).focus({ preventScroll: true });
  box.animate({ outline: ["2px solid var(--focus)", "2px solid var(--focus)", "2px solid transparent"] }, HIGHLIGHT_MS);
  box.classList.add(styles.revealed ?? "");
}

/**
 * Opens a page, and focuses its field with the given label. If the page is a list, this opens its only item or the
 * form of a first one. With several items, it waits for the user to choose.
 */
export function reveal(href: string, label?: string): void {
  clearInterval(timer);
  const isThere = () => `${location.pathname}/`.startsWith(`${href}/`);
  const all = <Found extends HTMLElement>(selector: string) => [
    ...document.querySelectorAll<Found>(`main :is(${selector}):not(nav *, table label, table span)`),
  ];
  const find = () => all("label, h2, summary, span, fieldset p").find(({ textContent }) => textContent === label);
  // Stay in an editor that has the field. It may have unsaved changes.
  if (!(label && isThere() && find())) followLink(href);
  if (!label) return;

  const deadline = Date.now() + PATIENCE_MS;
  let quietSteps = 0;
  let hasArrived = false;
  let hasOpened = false;
  let hasExplained = false;
  timer = setInterval(() => {
    if (Date.now() > deadline || (hasArrived && !isThere())) return clearInterval(timer);
    hasArrived = isThere();
    if (!hasArrived) return;
    const isLoading = !all("h1").length || queryClient.isFetching({ predicate: ({ state }) => !state.dataUpdatedAt });
    const found = find();
    if (found && !isLoading) {
      clearInterval(timer);
      return show(found);
    }
    quietSteps = isLoading ? 0 : quietSteps + 1;
    if (quietSteps < SETTLED_STEPS || hasExplained) return;
    quietSteps = 0;
    // Some folded sections render their fields only when they are open.
    const folded = all<HTMLDetailsElement>("form details:not([open])");
    for (const section of folded) section.open = true;
    if (folded.length) return;
    const items = hasOpened ? [] : all(`tbody a[href^="${href}/"]`);
    const [next] = items.length || hasOpened ? items : all(`a[href="${href}/new"]`);
    if (next && items.length <= 1) {
      hasOpened = true;
      return next.click();
    }
    hasExplained = true;
    toast(t(items.length ? "finder.choose" : "finder.later", { label }));
  }, STEP_MS);
}
