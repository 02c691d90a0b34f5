import { useNavigate } from "@tanstack/react-router";
import { Ellipsis, UserPlus } from "lucide-react";
import { displayName, useAdministrators, useCan, useNames } from "@/data";
import { Excerpt, Hint, ItemTable, Loaded, SettingsPage, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { NotFoundPage } from "@/navigation/StatusPages";
import { IconButton, LinkButton, Menu, MenuItem, MenuTrigger } from "@/ui";
import { AuditHistory } from "../privacy/AuditHistory";
import { roleName } from "./access";
import { changesAnyone } from "./history";
import { InviteDialog } from "./InviteDialog";
import { PersonEditor } from "./PersonEditor";
import { PersonLabel, PersonStatus, personName, personStatus } from "./PersonLabel";
import { isAllRestricted, isBot, type Person, personPath, usePeople, useWithPresence } from "./queries";
import { SharedInboxOffer } from "./SharedInboxOffer";

function PeopleTable({ people }: { people: Person[] }) {
  const { title } = usePageLocation();
  const { queueName } = useNames();
  const withPresence = useWithPresence();
  const roleOf = ({ settings }: Person) => (isBot(settings) ? t("people.bot") : roleName(settings.role));
  const queuesOf = ({ settings }: Person) => settings.queues?.map(queueName).sort().join(", ");
  const teamsOf = (teams: string[] = []) => teams.map((team) => displayName("team", team));
  function searchText(person: Person) {
    const { teams, skills = {} } = person.settings;
    return [
      personName(person),
      person.account.email,
      roleOf(person),
      teamsOf(teams),
      queuesOf(person),
      Object.keys(skills).map((skill) => displayName("skill", skill)),
      personStatus(person).text,
    ].join(" ");
  }
  return (
    <ItemTable
      label={title}
      items={people.map(withPresence)}
      rowKey={({ id }) => id}
      href={({ id }) => personPath(id)}
      searchText={searchText}
      columns={[
        { label: t("common.name"), cell: (person) => <PersonLabel person={person} /> },
        { label: t("people.role"), cell: roleOf, isSecondary: true },
        {
          label: t("people.teams"),
          cell: ({ settings }) => <Excerpt>{teamsOf(settings.teams).join(", ") || "–"}</Excerpt>,
          isSecondary: true,
        },
        {
          label: t("people.queues"),
          cell: (person) => <Excerpt>{queuesOf(person) || "–"}</Excerpt>,
          isSecondary: true,
        },
        { label: t("people.status"), cell: (person) => <PersonStatus person={person} />, isCompact: true },
      ]}
    />
  );
}

/** The list of people, with `invite`, `new` and each person's ID below it. */
export function PeoplePage() {
  const {
    base,
    segments: [page],
  } = usePageLocation();
  const navigate = useNavigate();
  const canEdit = useCan("members:write");
  const names = useAdministrators();
  const query = usePeople();
  if (page === "new" && query.data) return <PersonEditor key={page} />;
  if (page && page !== "invite" && query.data) {
    const person = query.data.people.find(({ id }) => id === page);
    return person ? <PersonEditor key={page} person={person} /> : !query.isFetching && <NotFoundPage />;
  }
  const actions = canEdit && (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          <MenuItem href={`${base}/new`} description={t("people.add.hint")}>
            {t("people.add")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      <LinkButton href={`${base}/invite`} variant="primary" icon={UserPlus}>
        {t("people.invite")}
      </LinkButton>
    </>
  );
  return (
    <SettingsPage
      actions={
        <>
          <AuditHistory filter={changesAnyone} />
          {actions}
        </>
      }
    >
      {query.data && isAllRestricted(query.data.people) && (
        <SharedInboxOffer people={query.data.people} isDismissible />
      )}
      {!canEdit && <Hint>{t("people.invite.ask", { names })}</Hint>}
      <Loaded query={query}>{({ people }) => <PeopleTable people={people} />}</Loaded>
      {page === "invite" && canEdit && query.data && (
        <InviteDialog {...query.data} onClose={() => navigate({ href: base, replace: true })} />
      )}
    </SettingsPage>
  );
}
