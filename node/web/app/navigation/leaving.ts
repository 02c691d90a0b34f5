/** Makes the browser ask before it closes the page, until `work` has settled. */
export function warnBeforeLeaving<T>(work: Promise<T>): Promise<T> {
  const warn = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", warn);
  return work.finally(() => removeEventListener("beforeunload", warn));
}
