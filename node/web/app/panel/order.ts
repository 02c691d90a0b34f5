import { create } from "zustand";
import { persist } from "zustand/middleware";

/** The IDs of the side panel's sections in the user's order, or none for the default. Stored in the browser. */
export const useSectionOrder = create<{ ids: string[] }>()(
  persist(() => ({ ids: [] as string[] }), { name: "kaiwa:panel-order" }),
);

/** Sorts sections by `ids`. One that is not listed, such as a new integration, follows its default predecessor. */
export function inOrder<Section extends { id: string }>(sections: Section[], ids: string[]): Section[] {
  const sorted = ids.flatMap((id) => sections.find((section) => section.id === id) ?? []);
  for (const [index, section] of sections.entries()) {
    if (!sorted.includes(section))
      sorted.splice(sorted.findIndex((other) => other === sections[index - 1]) + 1, 0, section);
  }
  return sorted;
}
