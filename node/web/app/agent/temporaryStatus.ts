// Live work needs a presence. A user who was offline gets one that attracts no offers, until that work ends.

import { readStored, type ServerFrame, writeStored } from "@kaiwa/sdk";
import { api, command, getSession, storageKey, unwrap, useAgentState } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { statusId, statusOf } from "./status";

/** The key of the temporary status's ID, which survives a reload. */
const key = () => storageKey("temporary-status");

/** The checks that are under way. Resolves to whether one of them signed out. */
let ending: Promise<boolean> | undefined;

/** Signs in as away for `reason` if the user is offline. Returns whether it did. */
export async function ensurePresence(reason: string): Promise<boolean> {
  // Signing out would give up the work that the caller is about to take.
  if (!(await ending) && useAgentState.getState().presence !== "offline") return false;
  const presence = { state: "away", reason } as const;
  await command({ type: "sign_in", presence });
  writeStored(key(), statusId(presence));
  return true;
}

async function signOutIfDone(): Promise<boolean> {
  // The frames do not say whether a wrap-up follows.
  const { agent: own, conversations } = await unwrap(api.GET("/v1/me"));
  const me = getSession().agent;
  const isWorking = conversations.some(({ live, agent, phase }) => live || agent !== me || phase === "wrap_up");
  if (isWorking || !own || statusId(statusOf(own.presence)) !== readStored<string>(key())) return false;
  await command({ type: "sign_out" });
  toast(t("agent.status.offlineAgain"));
  return true;
}

/** Goes offline again after the last live work, unless the user has chosen a status since {@link ensurePresence}. */
export function endTemporaryStatus(frame: ServerFrame): void {
  const temporary = readStored<string>(key());
  if (!temporary) return;
  if (frame.type === "presence" || frame.type === "snapshot") {
    if (statusId(statusOf(frame.presence)) !== temporary) writeStored(key(), null);
  } else if (["unassigned", "wrap_up_ended", "left_as"].includes(frame.type)) {
    const check: Promise<boolean> = Promise.resolve(ending)
      .then(async (hasEnded) => hasEnded || (await signOutIfDone()))
      .catch((error) => {
        console.warn("failed to go offline again", error);
        return false;
      })
      .finally(() => {
        if (ending === check) ending = undefined;
      });
    ending = check;
  }
}
