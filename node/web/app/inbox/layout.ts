import { create } from "zustand";
import { persist } from "zustand/middleware";

interface Layout {
  /** Whether the sidebars are shown when the window has room for them. Stored in the browser. */
  showViews: boolean;
  showPanel: boolean;
  /** The inbox's latest `pin` parameter, so that following a permalink or accepting an offer keeps the split view. */
  lastPins?: string;
}

export const useLayout = create<Layout>()(
  persist((): Layout => ({ showViews: true, showPanel: true }), {
    name: "kaiwa:inbox-layout",
    partialize: ({ showViews, showPanel }) => ({ showViews, showPanel }),
  }),
);

const COLUMN_PX = 420;

/** Media queries for whether each optional part fits beside the list and a number of conversations. */
export const ROOM_FOR = {
  split: "(min-width: 1100px)",
  panel: (columns: number) => `(min-width: ${780 + Math.max(1, columns) * COLUMN_PX}px)`,
  views: (columns: number) => `(min-width: ${940 + Math.max(1, columns) * COLUMN_PX}px)`,
};
