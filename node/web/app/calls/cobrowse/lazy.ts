import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";

export const loadCobrowsing = () => withCatalogs(import("./parts"), "cobrowse");
export const CobrowseViewer = lazyPage(loadCobrowsing, "Viewer");
export const CobrowseCard = lazyPage(loadCobrowsing, "SessionCard");
