import { create } from "zustand";
import type { CobrowseSession } from "./session";

/** The tab's co-browsing sessions. They continue while the agent navigates. */
export const useCobrowsing = create<CobrowseSession[]>(() => []);
