import { create } from "zustand";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import type { CobrowseSession } from "./session";

/** The tab's co-browsing sessions. They continue while the agent navigates. */
export const useCobrowsing = create<CobrowseSession[]>(() => []);

export const loadCobrowsing = () => withCatalogs(import("./parts"), "cobrowse");
export const CobrowseViewer = lazyPage(loadCobrowsing, "Viewer");
export const CobrowseCard = lazyPage(loadCobrowsing, "SessionCard");
