import { CircleCheck } from "lucide-react";
import { useState } from "react";
import { useDirectory, useNames } from "@/data";
import { browserZone } from "@/data/period";
import { Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { Button, EmptyState, Panel, SearchField } from "@/ui";
import { contains } from "@/ui/match";
import { type AgentRequest, useRequests } from "./queries";
import { RequestList } from "./RequestList";
import { ReviewDialog } from "./ReviewDialog";
import { TimeOffDialog } from "./TimeOffDialog";

/** A list this long gets a search box. */
const SEARCH_FROM = 8;

export function RequestsPage() {
  const requests = useRequests("/v1/workforce/requests");
  const people = useDirectory().data?.agents.filter(({ bot }) => !bot) ?? [];
  const [isAdding, setAdding] = useState(false);
  const [reviewed, setReviewed] = useState<AgentRequest>();
  return (
    <SettingsPage
      wide
      actions={
        <Button variant="primary" onPress={() => setAdding(true)}>
          {t("shifts.timeOff.add")}
        </Button>
      }
    >
      <Loaded query={requests}>{(requests) => <Groups requests={requests} onReview={setReviewed} />}</Loaded>
      {isAdding ? (
        <TimeOffDialog
          zone={browserZone()}
          agents={people.map(({ agent, name }) => ({ id: agent, label: name }))}
          onCreated={setReviewed}
          onClose={() => setAdding(false)}
        />
      ) : (
        reviewed && <ReviewDialog request={reviewed} onClose={() => setReviewed(undefined)} />
      )}
    </SettingsPage>
  );
}

const startOf = ({ change }: AgentRequest) => (change.type === "swap" ? change.shift.start_ms : change.start_ms);
const lastChangeOf = ({ decision, created_at_ms }: AgentRequest) => decision?.at_ms ?? created_at_ms;

function Groups({ requests, onReview }: { requests: AgentRequest[]; onReview: (request: AgentRequest) => void }) {
  const { agentName } = useNames();
  const [search, setSearch] = useState("");
  const matches = (agent: string) => !search || contains(agentName(agent), search.trim());
  const { pending, awaiting_colleague, closed } = Object.groupBy(
    requests.filter(({ agent, change }) => matches(agent) || (change.type === "swap" && matches(change.colleague))),
    ({ status }) => (status === "pending" || status === "awaiting_colleague" ? status : "closed"),
  );
  function actions(request: AgentRequest) {
    const isRevocable = request.status === "approved" && request.change.type === "time_off";
    if (!isRevocable && request.status !== "pending") return null;
    return (
      <Button size="sm" onPress={() => onReview(request)}>
        {t(isRevocable ? "shifts.revoke" : "shifts.review")}
      </Button>
    );
  }
  return (
    <>
      {requests.length >= SEARCH_FROM && (
        <SearchField
          aria-label={t("shifts.search")}
          placeholder={t("shifts.search")}
          value={search}
          onChange={setSearch}
        />
      )}
      <Panel title={t("shifts.status.pending")} meta={pending?.length}>
        {pending ? (
          <RequestList requests={pending.sort((a, b) => startOf(a) - startOf(b))} actions={actions} />
        ) : (
          <EmptyState compact icon={CircleCheck} title={t("shifts.empty")} description={t("shifts.empty.hint")} />
        )}
      </Panel>
      {awaiting_colleague && (
        <Panel title={t("shifts.status.awaiting_colleague")}>
          <RequestList requests={awaiting_colleague} actions={actions} />
        </Panel>
      )}
      {closed && (
        <Panel title={t("shifts.closed")}>
          <RequestList requests={closed.sort((a, b) => lastChangeOf(b) - lastChangeOf(a))} actions={actions} />
        </Panel>
      )}
    </>
  );
}
