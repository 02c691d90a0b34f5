import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import { contactName } from "@/contacts/display";
import { useContact } from "@/contacts/queries";
import { api, unwrap } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import { Badge, ChannelIcon, channelLabel, RelativeTime } from "@/ui";
import styles from "./Phone.module.css";

const HISTORY_MAX = 3;
const MATCHES_MAX = 3;

/** Returns the contacts that have `number` as a verified address. */
async function findOwners(number: string) {
  const find = (channel: string) =>
    unwrap(api.GET("/v1/contacts", { params: { query: { channel, address: number } } }));
  const owners = (await Promise.all(["voice", "sms"].map(find)))
    .flatMap(({ customers }) => customers)
    .filter(({ addresses }) =>
      addresses.some(({ address, verification }) => address === number && verification.verified),
    );
  return [...new Map(owners.map((owner) => [owner.customer, owner])).values()].slice(0, MATCHES_MAX);
}

interface CallerHistoryProps {
  call: Pick<Conversation, "conversation" | "customer">;
  /** Omits the conversations of the call's own contact. */
  onlyMatches?: boolean;
}

/** The earlier conversations of a caller, and of the contacts that the caller ID matches. A match proves nothing. */
export function CallerHistory({ call: { conversation, customer }, onlyMatches }: CallerHistoryProps) {
  const caller = useContact(customer).data;
  const number = caller?.addresses.find(({ verification }) => verification.source === "caller_id")?.address;
  const { data = [] } = useQuery({
    queryKey: ["caller-matches", conversation, number],
    queryFn: () => (number ? findOwners(number) : []),
  });
  const owners = data.filter((owner) => owner.customer !== caller?.customer);
  return (
    <>
      {owners.map((owner) => (
        <section key={owner.customer} aria-label={t("softphone.match")} className={styles.match}>
          <div>
            <strong>{t("softphone.match.name", { name: contactName(owner) })}</strong>
            <Badge tone="warning">{t("contacts.unverified")}</Badge>
          </div>
          <p>{t("softphone.match.hint")}</p>
          <Conversations customer={owner.customer} except={conversation} />
        </section>
      ))}
      {!onlyMatches && <Conversations customer={customer} except={conversation} title={t("agent.offer.history")} />}
    </>
  );
}

function Conversations({ customer, except, title }: { customer: string; except: string; title?: ReactNode }) {
  const params = { path: { customer }, query: { limit: HISTORY_MAX + 1, previews: true } };
  const { data } = useQuery({
    queryKey: ["caller-history", customer, except],
    queryFn: () => unwrap(api.GET("/v1/contacts/{customer}/conversations", { params })),
    select: ({ conversations }) =>
      conversations.filter(({ conversation }) => conversation !== except).slice(0, HISTORY_MAX),
  });
  if (!data?.length) return null;
  return (
    <div className={styles.history}>
      {title}
      {data.map(({ conversation, number, channel, attributes, subject, preview, started_at_ms }) => (
        <Link key={conversation} href={`/conversations/${number}`}>
          <ChannelIcon channel={channel} />
          <span className="truncate">
            {attributes?.["staff.summary"] ?? subject ?? describePreview(preview) ?? channelLabel(channel)}
          </span>
          <RelativeTime compact at={started_at_ms} />
        </Link>
      ))}
    </div>
  );
}
