/** An article or a category. The help center sorts them by `position`, and those without one last. */
export interface Placed {
  id: string;
  position?: number | null;
}

const LAST = Number.MAX_SAFE_INTEGER;

export const byPosition = (a: Pick<Placed, "position">, b: Pick<Placed, "position">) =>
  (a.position ?? LAST) - (b.position ?? LAST);

/**
 * Returns the positions to change so that a group, which is in its stored order, follows `ids`. Without `ids`, all
 * positions are removed. Each change makes a new version, so a group whose order is the same gets none.
 */
export function newPositions(group: Placed[], ids: string[]): [id: string, position: number | undefined][] {
  if (!ids.length) return group.filter(({ position }) => position != null).map(({ id }) => [id, undefined]);
  const sorted = ids.flatMap((id) => group.find((item) => item.id === id) ?? []);
  if (sorted.every((item, index) => item === group[index])) return [];
  return sorted.flatMap(({ id, position }, index): [string, number][] =>
    position === index + 1 ? [] : [[id, index + 1]],
  );
}
