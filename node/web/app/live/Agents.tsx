import { ArrowDown, ArrowUp, Users } from "lucide-react";
import { useState } from "react";
import { absenceLabel } from "@/agent/outOfOffice";
import { namedChoices, useDirectory, useNames } from "@/data";
import { t } from "@/i18n";
import { Avatar, EmptyState, formatDuration, formatNumber, Panel, SearchField, Select, Table, usePager } from "@/ui";
import { contains } from "@/ui/match";
import styles from "./Live.module.css";
import { MonitorAgentButton } from "./Monitor";
import { AGENT_STATES, type Agent, type AgentState, byName, stateOf, statusLabel, type Wallboard } from "./model";

/** Only one page is rendered, so an update costs about the same with thousands of agents. */
const PAGE_SIZE = 25;
/** With more agents than this, TV mode shows a square for each instead of a name. */
const NAMED_TILES_MAX = 48;
const ALL_TEAMS = ":all";

const COLUMNS = ["name", "status", "time", "load"] as const;
const ORDERS: Record<(typeof COLUMNS)[number], (a: Agent, b: Agent) => number> = {
  name: () => 0,
  status: (a, b) => AGENT_STATES.indexOf(stateOf(a)) - AGENT_STATES.indexOf(stateOf(b)),
  time: (a, b) => a.presence_since_ms - b.presence_since_ms,
  load: (a, b) => b.load - a.load,
};

type Group = AgentState | "online" | "bots";

const isOnline = ({ presence }: Agent) => presence !== "offline";

export function AgentStatus({ agent }: { agent: Agent }) {
  const absence = absenceLabel(useNames().member(agent.id));
  return (
    <span className={styles.status} data-state={stateOf(agent)}>
      {(!isOnline(agent) && absence) || statusLabel(agent)}
    </span>
  );
}

/** The agents as a table that can be searched, filtered and sorted. */
export function AgentTable({ board, onOpen }: { board: Wallboard; onOpen?: (agent: string) => void }) {
  const [text, setText] = useState("");
  const [team, setTeam] = useState(ALL_TEAMS);
  const [state, setState] = useState<Group>("online");
  const [order, setOrder] = useState<keyof typeof ORDERS>("name");
  const directory = useDirectory().data;
  const { member } = useNames();

  const matches = board.agents.filter(
    ({ id, name }) => (team === ALL_TEAMS || member(id)?.teams.includes(team)) && contains(name, text.trim()),
  );
  const { people = [], bots } = Object.groupBy(matches, ({ id }) => (member(id)?.bot ? "bots" : "people"));
  const groups = { online: people.filter(isOnline), bots, ...Object.groupBy(people, stateOf) };
  const shown: Group[] = ["online", ...AGENT_STATES];
  if (directory?.agents.some(({ bot }) => bot)) shown.push("bots");
  const sorted = (groups[state] ?? []).toSorted((a, b) => ORDERS[order](a, b) || byName(a, b));
  const { rows, pager } = usePager(sorted, PAGE_SIZE, [text, team, state, order].join());
  const teams = namedChoices("team", directory?.teams);
  const omitted = Object.values(board.presences).reduce((sum, count) => sum + count) - board.agents.length;

  const filters = (
    <div className={styles.filters}>
      {teams.length > 0 && (
        <Select
          size="sm"
          aria-label={t("live.agents.team")}
          items={[{ id: ALL_TEAMS, label: t("live.agents.allTeams") }, ...teams]}
          value={team}
          onChange={setTeam}
        />
      )}
      <SearchField
        size="sm"
        aria-label={t("live.agents.search")}
        placeholder={t("live.agents.search")}
        value={text}
        onChange={setText}
      />
    </div>
  );
  return (
    <Panel
      title={t("live.agents")}
      meta={omitted > 0 && t("live.agents.omitted", { count: omitted })}
      action={filters}
      className={styles.agents}
    >
      <div className={styles.states}>
        {shown.map((id) => (
          <button key={id} type="button" aria-pressed={id === state} onClick={() => setState(id)}>
            <StateCount state={id} count={groups[id]?.length} />
          </button>
        ))}
      </div>
      {rows.length === 0 ? (
        <EmptyState
          compact
          icon={Users}
          title={t(
            board.agents.some((agent) => isOnline(agent) && !member(agent.id)?.bot)
              ? "live.agents.noMatch"
              : "live.agents.none",
          )}
        />
      ) : (
        <Table label={t("live.agents")}>
          <thead>
            <tr>
              {COLUMNS.map((column) => {
                const isNumeric = column === "time" || column === "load";
                const [direction, Arrow] = isNumeric
                  ? (["descending", ArrowDown] as const)
                  : (["ascending", ArrowUp] as const);
                return (
                  <th
                    key={column}
                    data-numeric={isNumeric || undefined}
                    aria-sort={column === order ? direction : undefined}
                  >
                    <button type="button" className={styles.sort} onClick={() => setOrder(column)}>
                      {t(`live.agents.${column}`)}
                      {column === order && <Arrow size={12} />}
                    </button>
                  </th>
                );
              })}
              <td />
            </tr>
          </thead>
          <tbody>
            {rows.map((agent) => (
              <tr key={agent.id}>
                <th scope="row">
                  <span className={styles.name}>
                    <Avatar name={agent.name} size="sm" kind={member(agent.id)?.bot ? "bot" : "person"} />
                    <button type="button" className={styles.link} disabled={!onOpen} onClick={() => onOpen?.(agent.id)}>
                      {agent.name}
                    </button>
                  </span>
                </th>
                <td>
                  <AgentStatus agent={agent} />
                </td>
                <td data-numeric>{formatDuration(board.at_ms - agent.presence_since_ms)}</td>
                <td data-numeric>{formatNumber(agent.load)}</td>
                <td data-numeric>
                  {onOpen && agent.load > 0 && (
                    <MonitorAgentButton agent={agent} onNothingLive={() => onOpen(agent.id)} />
                  )}
                </td>
              </tr>
            ))}
          </tbody>
        </Table>
      )}
      {pager}
    </Panel>
  );
}

function StateCount({ state, count = 0 }: { state: Group; count?: number }) {
  return (
    <span className={styles.status} data-state={state}>
      {t(`live.state.${state}`)} <strong>{formatNumber(count)}</strong>
    </span>
  );
}

/** All online agents at once, for a screen that nobody scrolls. */
export function AgentGrid({ board }: { board: Wallboard }) {
  const { member } = useNames();
  const online = board.agents.filter((agent) => isOnline(agent) && !member(agent.id)?.bot);
  const groups = Object.groupBy(online, stateOf);
  return (
    <Panel title={t("live.agents")} className={styles.agents}>
      <div className={styles.states}>
        {AGENT_STATES.map((state) => (
          <StateCount
            key={state}
            state={state}
            count={state === "offline" ? board.presences.offline : groups[state]?.length}
          />
        ))}
      </div>
      {online.length > NAMED_TILES_MAX ? (
        <div aria-hidden className={styles.squares}>
          {online.map((agent) => (
            <span key={agent.id} title={agent.name} data-state={stateOf(agent)} />
          ))}
        </div>
      ) : (
        <ul className={styles.tiles}>
          {online.sort(byName).map((agent) => (
            <li key={agent.id}>
              <strong className="truncate">{agent.name}</strong>
              <strong>{agent.load || ""}</strong>
              <AgentStatus agent={agent} />
              <span>{formatDuration(board.at_ms - agent.presence_since_ms)}</span>
            </li>
          ))}
        </ul>
      )}
    </Panel>
  );
}
