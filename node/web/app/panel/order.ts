import { create } from "zustand";
import { persist } from "zustand/middleware";

/** The IDs of the side panel's sections in the user's order, or none for the default. Stored in the browser. */
export const useSectionOrder = create<{ ids: string[] }>()(
  persist(() => ({ ids: [] as string[] }), { name: "kaiwa:panel-order" }),
);
