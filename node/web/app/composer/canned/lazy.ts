import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";

export const CannedDialog = lazyPage(() => withCatalogs(import("./CannedDialog"), "canned"), "CannedDialog");
export const PersonalResponsesCard = lazyPage(
  () => withCatalogs(import("./PersonalResponsesCard"), "canned"),
  "PersonalResponsesCard",
);
