import { checkAndPrepareReply } from "@/composer/obstacles";
import { pathOf } from "@/conversation/queries";
import { requestOnce } from "@/conversation/unconfirmed";
import { api, type NamedResource } from "@/data";
import type { Action } from "../actions/model";

export type Macro = NamedResource<"macro">;

const has =
  (matches: (action: Action) => boolean) =>
  ({ resource }: Macro) =>
    resource.actions.some(matches);

export const replies = has(({ type }) => type === "reply");
export const takesOver = has(({ type }) => type === "assign_to_me");
export const resolves = has((action) => action.type === "set_status" && action.status === "resolved");
export const setsAside = has(
  (action) => action.type === "snooze" || (action.type === "set_status" && action.status !== "open"),
);
export const givesAway = has(({ type }) => ["assign_agent", "assign_team", "unassign", "move_to_queue"].includes(type));

/** Runs a macro. Calling this again after a lost response does not run it twice. Throws an `ApiError`. */
export function requestMacro(conversation: string, macro: Macro, isDraft = false) {
  const [params, body] = [pathOf({ conversation }), { macro: macro.name, draft_reply: isDraft }];
  return requestOnce(
    [params, body],
    (headers) => api.POST("/v1/conversations/{conversation}/macros", { params, body, headers }),
    () => !isDraft && replies(macro) && checkAndPrepareReply(conversation, takesOver(macro)),
  );
}
