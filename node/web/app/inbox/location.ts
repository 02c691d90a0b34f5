import type { Conversation } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { useCallback } from "react";
import type { Overrides } from "./filters/filter";

export type InboxSearch = Overrides & {
  /** The numbers of the pinned conversations, separated by commas. */
  pin?: string;
};

/** Drops filters from the search parameters. Pinned conversations stay open from one view to the next. */
export const keepPins = ({ pin }: { pin?: string }): InboxSearch => ({ pin });

/** Returns a function that opens a view by its ID. */
export function useOpenView() {
  const navigate = useNavigate();
  return useCallback(
    (view: string): void => void navigate({ to: "/inbox/$view", params: { view }, search: keepPins }),
    [navigate],
  );
}

/** Returns the built-in view that lists a conversation for the agent `me`. */
export function homeView(
  { spam, deleted, quarantine, status, assignee, agent, participants }: Conversation,
  me: string,
): string {
  if (deleted) return "trash";
  if (spam) return "spam";
  if (quarantine) return "quarantine";
  if (status === "resolved" || status === "snoozed") return status;
  if (assignee === me || agent === me || participants?.some((participant) => participant.agent === me)) return "mine";
  return assignee ? "all" : "unassigned";
}
