import { updateInCallFlag } from "../activity";
import { CobrowseSession } from "./session";
import { useCobrowsing } from "./state";

/** Asks the customer to co-browse, and lists the session in `useCobrowsing` until it ends. */
export function startCobrowsing(conversation: string, assetOrigins: string[]): void {
  const session = new CobrowseSession(conversation, assetOrigins, () => {
    useCobrowsing.setState((all) => all.filter((other) => other !== session), true);
    updateInCallFlag(conversation);
  });
  session.start();
  useCobrowsing.setState((all) => [...all, session], true);
  updateInCallFlag(conversation);
}
