import { create } from "zustand";
import { persist } from "zustand/middleware";

/** Whether this browser hides the top bar's link to the checklist, by tenant ID. */
export const useSetupHidden = create(persist((): Record<string, boolean> => ({}), { name: "kaiwa:setup-hidden" }));
