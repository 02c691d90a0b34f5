import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { contactDetail, contactName } from "@/contacts/display";
import { prefixQuery } from "@/contacts/queries";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Avatar, ErrorState, Identifier } from "@/ui";
import styles from "./SearchPage.module.css";

/** The first contacts that match. Renders nothing if there are none. */
export function ContactResults({ text }: { text: string }) {
  const { data, error, refetch } = useQuery({
    queryKey: ["search", "contacts", text],
    queryFn: ({ signal }) =>
      unwrap(api.GET("/v1/contacts", { params: { query: { text: prefixQuery(text), limit: 3 } }, signal })),
    placeholderData: keepPreviousData,
    staleTime: 0,
  });
  if (!error && !data?.customers.length) return null;
  return (
    <section aria-label={t("search.contacts")} className={styles.section}>
      <div className={styles.heading}>
        <h2>{t("search.contacts")}</h2>
        {data?.next_cursor && (
          <Link to="/contacts" search={{ q: text }}>
            {t("search.allContacts")}
          </Link>
        )}
      </div>
      {error && <ErrorState compact title={t("search.contactsError")} error={error} onRetry={refetch} />}
      <div className={styles.contacts}>
        {data?.customers.map((contact) => (
          <Link key={contact.customer} to="/contacts/$id" params={{ id: contact.customer }} className={styles.hit}>
            <Avatar name={contactName(contact)} />
            <div className={styles.body}>
              <strong className="truncate">
                <Identifier>{contactName(contact)}</Identifier>
              </strong>
              <span className={`truncate ${styles.muted}`}>
                <Identifier>{contactDetail(contact)}</Identifier>
              </span>
            </div>
          </Link>
        ))}
      </div>
    </section>
  );
}
