import { createRoute, redirect } from "@tanstack/react-router";
import { useWantedEntry } from "@/conversation/transcript/reveal";
import { findConversation, getSession, referenceOf } from "@/data";
import { readOverrides, readParams } from "@/inbox/filters/filter";
import { InboxPage } from "@/inbox/InboxPage";
import { useLayout } from "@/inbox/layout";
import { homeView, type InboxSearch } from "@/inbox/location";
import { appRoute } from "./root";

const indexRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/inbox",
  beforeLoad() {
    throw redirect({ to: "/inbox/$view", params: { view: "mine" }, replace: true });
  },
});

const viewRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/inbox/$view",
  validateSearch: (search: Record<string, unknown>): InboxSearch => ({
    ...readOverrides(search),
    ...readParams(search, ["pin"]),
  }),
  component: InboxPage,
});

// The parent renders the conversation, so that the list and pinned conversations stay mounted.
const conversationRoute = createRoute({ getParentRoute: () => viewRoute, path: "$number" });

const permalinkRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/conversations/$number",
  async beforeLoad({ params: { number }, location: { hash } }) {
    // If this fails, the inbox asks again and shows the error in place of the conversation.
    const found = await findConversation(number).catch(() => undefined);
    const seq = Number(/^message-(\d+)$/.exec(hash)?.[1]);
    if (seq) useWantedEntry.setState({ conversation: found?.conversation, seq });
    const params = found
      ? { view: homeView(found, getSession().agent), number: referenceOf(found) }
      : { view: "all", number };
    throw redirect({
      to: "/inbox/$view/$number",
      params,
      search: { pin: useLayout.getState().lastPins },
      replace: true,
    });
  },
});

export const inboxRoutes = [indexRoute, viewRoute.addChildren([conversationRoute]), permalinkRoute] as const;
