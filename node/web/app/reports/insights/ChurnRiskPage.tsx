import type { Schemas } from "@kaiwa/sdk";
import { HeartHandshake, Route } from "lucide-react";
import { Link } from "react-aria-components";
import { fallbackName } from "@/contacts/display";
import { useCan } from "@/data";
import { Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { Avatar, Banner, EmptyState, Identifier, LinkButton, Panel, RelativeTime, Table } from "@/ui";
import { LoadMore } from "../LoadMore";
import { Definitions } from "../ReportActions";
import reports from "../Reports.module.css";
import styles from "./Insights.module.css";
import { useContactsAtRisk } from "./queries";
import { RiskBadge, RiskReasons } from "./risk";

const SIGNALS = [
  "cancellation",
  "low_rating",
  "detractor",
  "angry",
  "abandoned",
  "sla_breached",
  "reopened",
  "unresolved",
  "frequent_contact",
  "satisfied",
] as const satisfies Schemas["RiskSignal"][];

export function ChurnRiskPage() {
  const result = useContactsAtRisk();
  const canRoute = useCan("settings:write");
  const keys = ["insights.risk.score" as const, ...SIGNALS.map((id) => `insights.signal.${id}` as const)];
  const terms = keys.map((key) => ({ label: t(key), definition: t(`${key}.definition`) }));
  const title = t("insights.risk.title");
  const rules = (
    <LinkButton size="sm" icon={Route} href="/automation/routing">
      {t("insights.risk.rules")}
    </LinkButton>
  );
  return (
    <SettingsPage wide actions={<Definitions terms={terms} />}>
      <Loaded query={result}>
        {({ pages }) => {
          const { total = 0, high = 0, incomplete } = pages[0] ?? {};
          // A contact whose score changed between two requests can be on both pages.
          const contacts = new Map(pages.flatMap((page) => page.contacts).map((one) => [one.customer, one]));
          return (
            <>
              {incomplete && <Banner tone="warning">{t("reports.incomplete")}</Banner>}
              {total ? (
                <Panel title={title} meta={t("insights.risk.counts", { high, medium: total - high })}>
                  <Table label={title} className={styles.contacts}>
                    <thead>
                      <tr>
                        <th scope="col">{t("contacts.contact")}</th>
                        <th scope="col">{t("insights.risk.score")}</th>
                        <th scope="col" data-wide>
                          {t("insights.risk.reasons")}
                        </th>
                        <th scope="col" data-wide>
                          {t("contacts.lastConversation")}
                        </th>
                      </tr>
                    </thead>
                    <tbody>
                      {[...contacts.values()].map((contact) => (
                        <Row key={contact.customer} {...contact} />
                      ))}
                    </tbody>
                  </Table>
                  <LoadMore result={result} />
                </Panel>
              ) : (
                <EmptyState
                  icon={HeartHandshake}
                  title={t("insights.risk.empty")}
                  description={t("insights.risk.empty.hint")}
                />
              )}
              {canRoute && total > 0 && (
                <Banner tone="info" action={rules}>
                  {t("insights.risk.rules.hint")}
                </Banner>
              )}
            </>
          );
        }}
      </Loaded>
    </SettingsPage>
  );
}

function Row({ customer, name, risk, last_conversation_at_ms }: Schemas["ContactAtRisk"]) {
  const label = name ?? fallbackName(customer);
  return (
    <tr>
      <th scope="row">
        <Link className={reports.name} href={`/contacts/${encodeURIComponent(customer)}`}>
          <span aria-hidden>
            <Avatar name={label} size="sm" />
          </span>
          <span className="truncate">
            <Identifier>{label}</Identifier>
          </span>
        </Link>
      </th>
      <td>
        <RiskBadge risk={risk} />
      </td>
      <td data-wide>
        <RiskReasons isInline risk={risk} />
      </td>
      <td data-wide>{last_conversation_at_ms && <RelativeTime at={last_conversation_at_ms} />}</td>
    </tr>
  );
}
