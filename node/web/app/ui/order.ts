/** Sorts items by `ids`. One that is not listed, such as a new one, follows its default predecessor. */
export function inOrder<Item extends { id: string }>(items: Item[], ids: string[]): Item[] {
  const sorted = ids.flatMap((id) => items.find((item) => item.id === id) ?? []);
  for (const [index, item] of items.entries()) {
    if (!sorted.includes(item)) sorted.splice(sorted.findIndex((other) => other === items[index - 1]) + 1, 0, item);
  }
  return sorted;
}
