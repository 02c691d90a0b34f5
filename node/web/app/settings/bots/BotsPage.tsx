import { Navigate } from "@tanstack/react-router";
import { Loaded, SettingsPage, usePageLocation } from "@/forms";
import { lazyPage } from "@/navigation/lazyPage";
import { NotFoundPage } from "@/navigation/StatusPages";
import { aiAgentPath, BotList } from "./BotList";
import { NewBot } from "./NewBot";
import { useBots } from "./queries";
import { WebhookEditor } from "./WebhookEditor";

const Builder = lazyPage(() => import("./builder/Builder"), "Builder");

function Page() {
  const { segments, search } = usePageLocation();
  const query = useBots();
  // The builder copies its draft once, so it must not start from the cache.
  const entries = segments[0] === "edit" && !query.isCurrent ? undefined : query.data;
  if (!entries) {
    return (
      <SettingsPage>
        <Loaded query={{ ...query, data: entries }}>{() => null}</Loaded>
      </SettingsPage>
    );
  }
  const named = (parameter: string) => entries.find(({ name }) => name === search.get(parameter));
  if (!segments.length) return <BotList entries={entries.filter(({ type }) => type !== "ivr")} />;
  if (segments[0] === "new") {
    return (named("copy")?.type ?? search.get("type")) === "webhook" ? <WebhookEditor /> : <NewBot entries={entries} />;
  }
  const entry = named("name");
  if (!entry || entry.type === "ivr") return <NotFoundPage />;
  if (entry.type === "ai") return <Navigate to="." href={aiAgentPath(entry)} replace />;
  return entry.type === "flow" ? <Builder entry={entry} /> : <WebhookEditor name={entry.name} />;
}

/** The list of bots, `new`, and `edit?name=NAME`. */
export function BotsPage() {
  const { segments, search } = usePageLocation();
  return <Page key={`${segments[0]}?${search.get("name")}`} />;
}
