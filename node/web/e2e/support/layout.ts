/**
 * Lists clipped text and covered controls, including those in shadow roots. Content that scrolling can reach counts as
 * visible. Runs in the page, so it cannot refer to anything outside this function.
 */
export function findLayoutFaults(): string[] {
  const descendants = (root: ParentNode): Element[] =>
    [...root.querySelectorAll("*")].flatMap((child) => [
      child,
      ...(child.shadowRoot ? descendants(child.shadowRoot) : []),
    ]);
  const rootOf = (element: Element) => element.getRootNode() as ShadowRoot;
  const ancestors = (element: Element): Element[] => {
    const parent = element.assignedSlot ?? element.parentElement ?? rootOf(element).host;
    return parent ? [parent, ...ancestors(parent)] : [];
  };
  const describe = (element: Element) =>
    `${element.localName}#${element.id}.${element.className} "${element.textContent?.slice(0, 30)}"`;

  function hasClippedText(element: Element) {
    const text = [...element.childNodes].find((node) => node instanceof Text && node.data.trim());
    if (!text || element.matches("option, title, style, script")) return false;
    let [from, to] = [0, innerWidth];
    for (const container of [element, ...ancestors(element)]) {
      const { overflowX, textOverflow } = getComputedStyle(container);
      if (overflowX === "auto" || overflowX === "scroll" || textOverflow === "ellipsis") return false;
      if (overflowX === "visible") continue;
      const box = container.getBoundingClientRect();
      [from, to] = [Math.max(from, box.left), Math.min(to, box.right)];
    }
    const range = document.createRange();
    range.selectNodeContents(text);
    const { left, right } = range.getBoundingClientRect();
    return left < from - 1 || right > to + 1;
  }

  const canvas = document.createElement("canvas").getContext("2d");
  function hasClippedPlaceholder(element: Element) {
    if (!canvas || !(element instanceof HTMLInputElement) || !element.placeholder) return false;
    const { font, paddingLeft, paddingRight } = getComputedStyle(element);
    canvas.font = font;
    const available = element.clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight);
    return canvas.measureText(element.placeholder).width > available + 1;
  }

  function coverOf(element: Element) {
    if (!element.matches("button, a, input, select, textarea")) return undefined;
    const { left, top, width, height } = element.getBoundingClientRect();
    const [x, y] = [left + width / 2, top + height / 2];
    const isInView = ancestors(element)
      .filter((container) => getComputedStyle(container).overflowY !== "visible")
      .map((container) => container.getBoundingClientRect())
      .every((box) => y > box.top && y < box.bottom && x > box.left && x < box.right);
    const cover = width > 0 && isInView && rootOf(element).elementFromPoint(x, y);
    // The widget covers its host page by design.
    if (!cover || cover.localName === "kaiwa-widget") return undefined;
    return element.contains(cover) || cover.contains(element) ? undefined : cover;
  }

  /** Content behind a modal, and content that is only for screen readers. */
  function isHiddenOnPurpose(element: Element) {
    return element.matches("[inert]") || getComputedStyle(element).clipPath === "inset(50%)";
  }

  const faults: string[] = [];
  const modal = descendants(document).findLast((element) => element.matches("dialog:modal"));
  for (const element of descendants(modal ?? document)) {
    if (!element.checkVisibility({ visibilityProperty: true, opacityProperty: true })) continue;
    if ([element, ...ancestors(element)].some(isHiddenOnPurpose)) continue;
    if (hasClippedText(element)) faults.push(`clipped text: ${describe(element)}`);
    if (hasClippedPlaceholder(element)) faults.push(`clipped placeholder: ${describe(element)}`);
    const cover = coverOf(element);
    if (cover) faults.push(`${describe(cover)} covers ${describe(element)}`);
  }
  return faults;
}
