import { useEffect, useState } from "react";

const titles = new Map<number, string>();
let nextRank = 0;
let badge = 0;

function update() {
  const title = titles.get(Math.max(...titles.keys()));
  document.title = `${badge > 0 ? `(${badge}) ` : ""}${title ? `${title} · ` : ""}kaiwa`;
}

/** Sets the title of the browser tab. Among mounted components, the innermost or newest one wins. */
export function usePageTitle(title: string | null | undefined): void {
  const [rank] = useState(() => nextRank++);
  useEffect(() => {
    if (!title) return;
    titles.set(rank, title);
    update();
    return () => {
      titles.delete(rank);
      update();
    };
  }, [rank, title]);
}

/** Shows the number of items that need attention before the title. Zero removes it. */
export function setTitleBadge(count: number): void {
  badge = count;
  update();
}
