import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { contactName } from "@/contacts/display";
import { useContact } from "@/contacts/queries";
import { RecentConversations } from "@/contacts/RecentConversations";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Badge } from "@/ui";
import styles from "./Phone.module.css";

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

/** The contacts that a caller ID matches, with their earlier conversations. A match proves nothing. */
export function CallerMatches({ call: { conversation, customer } }: { call: Conversation }) {
  const caller = useContact(customer).data;
  const number = caller?.addresses.find(({ verification }) => verification.source === "caller_id")?.address;
  const { data = [] } = useQuery({
    queryKey: ["caller-matches", conversation, number],
    queryFn: () => (number ? findOwners(number) : []),
  });
  const owners = data.filter((owner) => owner.customer !== caller?.customer);
  return owners.map((owner) => (
    <section key={owner.customer} aria-label={t("softphone.match")} className={styles.match}>
      <div>
        <strong>{t("softphone.match.name", { name: contactName(owner) })}</strong>
        <Badge tone="warning">{t("contacts.unverified")}</Badge>
      </div>
      <p>{t("softphone.match.hint")}</p>
      <RecentConversations of={{ conversation, customer: owner.customer }} />
    </section>
  ));
}
