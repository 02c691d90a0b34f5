import type { Conversation } from "@kaiwa/sdk";
import { Link } from "react-aria-components";
import { referenceOf } from "@/data";
import { describePreview, describeTopic, shownChannel } from "@/data/callMarker";
import { ChannelIcon, channelLabel, RelativeTime, StatusBadge } from "@/ui";
import { useOtherConversations } from "./queries";
import styles from "./RecentConversations.module.css";

const SHOWN_MAX = 3;

interface RecentConversationsProps {
  /** The contact, and the conversation to leave out. */
  of: Pick<Conversation, "conversation" | "customer" | "merged">;
  title?: string;
  /** The text for a contact who has no other conversations. */
  empty?: string;
}

/** A contact's last few conversations, one per line. */
export function RecentConversations({ of, title, empty }: RecentConversationsProps) {
  const { data } = useOtherConversations(of);
  if (!data || !(data.length || empty)) return null;
  return (
    <div className={styles.list}>
      {data.length ? title : empty}
      {data.slice(0, SHOWN_MAX).map((other) => {
        const { conversation, attributes, preview, status, spam, deleted, started_at_ms } = other;
        const channel = shownChannel(other);
        return (
          <Link key={conversation} href={`/conversations/${referenceOf(other)}`}>
            <ChannelIcon channel={channel} size={14} />
            <span className="truncate">
              {attributes?.["staff.summary"] ??
                describeTopic(other) ??
                describePreview(preview) ??
                channelLabel(channel)}
            </span>
            {(status !== "resolved" || spam) && <StatusBadge status={status} spam={spam} deleted={deleted} />}
            <RelativeTime compact at={started_at_ms} />
          </Link>
        );
      })}
    </div>
  );
}
