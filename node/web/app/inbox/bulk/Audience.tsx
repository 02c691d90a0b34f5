import type { Conversation } from "@kaiwa/sdk";
import { whyNoReply } from "@/composer/obstacles";
import { accessTo } from "@/conversation/access";
import { customerName, getSession } from "@/data";
import { t } from "@/i18n";
import { Banner } from "@/ui";
import styles from "./Bulk.module.css";

const NAMED_MAX = 5;

/** Returns whom a reply would reach, by what the list knows. Each conversation is checked again before it is sent. */
export function audienceOf(conversations: Conversation[], takesOver = false) {
  const all = conversations.map((conversation) => ({ conversation, reason: whyNoReply(conversation, takesOver) }));
  const reached = all.filter(({ reason }) => !reason).map(({ conversation }) => conversation);
  const count = new Set(reached.map(({ customer }) => customer)).size;
  return { reached, count, skipped: all.filter(({ reason }) => reason) };
}

/** Says how many customers will get a reply, and which will not. */
export function Audience({ reached, count, skipped }: ReturnType<typeof audienceOf>) {
  const claims = reached.some((conversation) => accessTo(conversation, getSession()).canClaim);
  return (
    <>
      <p>
        {t("inbox.bulk.audience", { count })} {claims && t("inbox.bulk.claims")}
      </p>
      {skipped.length > 0 && (
        <Banner tone="warning" title={t("inbox.bulk.skipped", { count: skipped.length })}>
          <ul className={styles.skipped}>
            {skipped.slice(0, NAMED_MAX).map(({ conversation, reason }) => (
              <li key={conversation.conversation}>
                {t("inbox.filter.chip", {
                  label: `#${conversation.number} ${customerName(conversation)}`,
                  value: reason,
                })}
              </li>
            ))}
          </ul>
        </Banner>
      )}
    </>
  );
}
