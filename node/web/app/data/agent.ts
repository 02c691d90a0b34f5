import { type Conversation, Emitter, type Presence, type Schemas, type ServerFrame } from "@kaiwa/sdk";
import { create } from "zustand";
import { onFrame } from "./connection";
import { getConversation, withReceipt } from "./conversations";
import { getSession } from "./user";

/** A ringing conversation, or a colleague's invitation to join one. Times are on the server's clock. */
export type Offer = { conversation: string; at_ms: number; deadline_ms: number } & (
  | { kind: "offer"; epoch: number; customer: string; channel: string; queue?: string | null }
  | { kind: "invitation"; role: Schemas["ParticipantRole"]; by?: string | null }
);

export interface AgentState {
  /** Unknown until the first snapshot. */
  presence?: Presence;
  /** Oldest first. */
  offers: Offer[];
  /** The ongoing conversations that the user is assigned to or participates in, by ID. */
  active: Record<string, Conversation>;
}

/** The user's presence and current work. */
export const useAgentState = create<AgentState>(() => ({ offers: [], active: {} }));

const applied = new Emitter<[frame: ServerFrame, before: AgentState]>();
/** Like `onFrame`, with the agent's state from before the frame. */
export const onAgentFrame = applied.subscribe;

function isActive({ phase, agent, participants }: Conversation): boolean {
  const me = getSession().agent;
  return (
    ["assigned", "paused"].includes(phase) && (agent === me || Boolean(participants?.some((one) => one.agent === me)))
  );
}

function offersIn(view: Conversation, at_ms: number): Offer[] {
  const { conversation, customer, channel, queue, epoch, deadline_ms } = view;
  const invitation = view.invited?.find(({ agent }) => agent === getSession().agent);
  if (invitation) return [{ kind: "invitation", conversation, at_ms, by: view.agent, ...invitation }];
  if (view.phase !== "offered" || epoch == null || deadline_ms == null) return [];
  return [{ kind: "offer", conversation, customer, channel, queue, epoch, at_ms, deadline_ms }];
}

function reduce({ offers, active }: AgentState, frame: ServerFrame): Partial<AgentState> | undefined {
  if (frame.type === "presence") return { presence: frame.presence };
  if (frame.type === "snapshot") {
    return {
      presence: frame.presence,
      offers: frame.conversations.flatMap((view) => offersIn(view, frame.at_ms)),
      active: Object.fromEntries(frame.conversations.filter(isActive).map((view) => [view.conversation, view])),
    };
  }
  if (!("conversation" in frame) || !frame.conversation || frame.type === "entry") return undefined;
  const id = frame.conversation;
  const otherOffers = offers.filter(({ conversation }) => conversation !== id);
  const { [id]: current, ...others } = active;
  switch (frame.type) {
    case "offered":
      return { offers: [...otherOffers, { ...frame, kind: "offer" }] };
    case "invited":
      return { offers: [...otherOffers, { ...frame, kind: "invitation" }] };
    case "offer_ended":
    case "invitation_ended":
      return { offers: otherOffers };
    case "assigned":
    case "joined_as": {
      // The conversation's new state can arrive before or after the notification.
      const view = getConversation(id);
      return { offers: otherOffers, active: view && isActive(view) ? { ...active, [id]: view } : active };
    }
    case "conversation":
      return isActive(frame) ? { active: { ...active, [id]: frame } } : current && { active: others };
    case "read":
      return current && { active: { ...active, [id]: withReceipt(current, frame) } };
    case "left_as":
      return frame.reason === "became_assignee" ? undefined : { active: others };
    case "unassigned":
    case "following_ended":
      return { active: others };
    default:
      return undefined;
  }
}

onFrame((frame) => {
  const before = useAgentState.getState();
  const change = reduce(before, frame);
  if (change) useAgentState.setState(change);
  applied.emit(frame, before);
});
