import { useMutation } from "@tanstack/react-query";
import { attempt } from "@/conversation/operations";
import { t } from "@/i18n";
import { Badge, Button, Card, Properties, Property } from "@/ui";
import { CopyField } from "./CopyField";
import styles from "./Mailboxes.module.css";
import { createDkimKey, type Mailbox, useCanEdit } from "./queries";

const PURPOSES = ["spf", "dkim", "dmarc"] as const;

/** The SPF, DKIM and DMARC records to publish. */
export function DnsCard({ mailbox: { name, dns_records: records } }: { mailbox: Mailbox }) {
  const canEdit = useCanEdit();
  const createKey = useMutation({ mutationFn: () => attempt(() => createDkimKey(name)) });
  if (!records.length) return <Card title={t("mailboxes.dns.title")} description={t("mailboxes.dns.none")} />;
  return (
    <Card title={t("mailboxes.dns.title")} description={t("mailboxes.dns.description")}>
      {PURPOSES.map((purpose) => {
        const record = records.find((one) => one.purpose === purpose);
        const title = purpose.toUpperCase();
        return (
          <div key={purpose} className={styles.record}>
            <h3>
              {title} <Badge>TXT</Badge>
            </h3>
            <p className={styles.muted}>{t(`mailboxes.dns.${purpose}`)}</p>
            {record && (
              <Properties>
                {(["name", "value"] as const).map((part) => (
                  <Property key={part} label={t(`mailboxes.dns.${part}`)}>
                    <CopyField name={t(`mailboxes.dns.${part}Of`, { record: title })} value={record[part]} />
                  </Property>
                ))}
              </Properties>
            )}
            {!record && purpose === "dkim" && canEdit && (
              <div>
                <Button isPending={createKey.isPending} onPress={() => createKey.mutate()}>
                  {t("mailboxes.dns.createKey")}
                </Button>
              </div>
            )}
          </div>
        );
      })}
    </Card>
  );
}
