import { create } from "zustand";
import { persist } from "zustand/middleware";
import { useIsPhone } from "@/ui";

export type Pane = "views" | "list" | "panel";

/** The user's arrangement of the inbox. It is stored in the browser. */
interface Layout {
  /** Whether the views have a column when the window has room for it. Unset, they have one only in a wide window. */
  hasViewsColumn?: boolean;
  /** Whether the side panel is shown when the window has room for it. */
  showPanel: boolean;
  prefersTable: boolean;
  /** The IDs of the table's columns after the subject, if the user has chosen them. */
  columns?: string[];
  /** The widths in pixels of the panes that the user has resized. */
  widths: Partial<Record<Pane, number>>;
  /** The IDs of the views in the user's order, if they have changed it. */
  viewOrder?: string[];
  /** The inbox's latest `pin` parameter, so that following a permalink or accepting an offer keeps the split view. */
  lastPins?: string;
}

export const useLayout = create<Layout>()(
  persist((): Layout => ({ showPanel: true, prefersTable: false, widths: {} }), {
    name: "kaiwa:inbox-layout",
    partialize: ({ lastPins, ...stored }) => stored,
  }),
);

/** Returns whether conversations are listed in a table. A phone has no room for one. */
export function useIsTable(): boolean {
  const isPhone = useIsPhone();
  return useLayout((layout) => layout.prefersTable) && !isPhone;
}

const COLUMN_PX = 420;

/** Media queries for whether each optional part fits beside the list and a number of conversations. */
export const ROOM_FOR = {
  split: "(min-width: 1100px)",
  panel: (columns: number) => `(min-width: ${780 + Math.max(1, columns) * COLUMN_PX}px)`,
  views: (columns: number) => `(min-width: ${940 + Math.max(1, columns) * COLUMN_PX}px)`,
  /** From this width, the conversation has half of the window even beside the views. */
  viewsByDefault: "(min-width: 2000px)",
};
