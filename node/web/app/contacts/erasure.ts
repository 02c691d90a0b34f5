import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";

export type Erasure = Schemas["ErasureResponse"];

function reasonText(reason: Schemas["KeptReason"], count: number): string | undefined {
  switch (reason) {
    case "unproven":
      return t("privacy.eraseContact.kept.unproven", { count });
    case "legal_hold":
      return t("privacy.eraseContact.kept.legalHold", { count });
    case "outside_teams":
      return t("privacy.eraseContact.kept.outsideTeams", { count });
    case "unreadable":
      return t("privacy.eraseContact.kept.unreadable", { count });
    case "block":
      return t("privacy.eraseContact.kept.block", { count });
    case "do_not_call":
      return t("privacy.eraseContact.kept.doNotCall", { count });
    case "relayed":
      return t("privacy.eraseContact.kept.relayed", { count });
    case "open":
      return t("privacy.eraseContact.kept.open", { count });
    case "split":
      return t("privacy.eraseContact.kept.split", { count });
    case "unindexed":
      return t("privacy.eraseContact.kept.unindexed");
    default:
      return undefined;
  }
}

/** Returns a sentence for each kind of personal data that an erasure kept, with the IDs of the items. */
export function keptData({ receipt }: Pick<Erasure, "receipt">): { text: string; ids: string[] }[] {
  return receipt.kept.flatMap(({ kind, reason, count, ids }) => {
    const total = count ?? 0;
    const text =
      kind === "contacts" ? t("privacy.eraseContact.kept.contacts", { count: total }) : reasonText(reason, total);
    return text ? [{ text, ids }] : [];
  });
}
