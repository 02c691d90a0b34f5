import { Ban, CircleAlert, Forward } from "lucide-react";
import { type ReactNode, use } from "react";
import { useNames } from "@/data";
import { isMessageKey, serverText, t } from "@/i18n";
import { formatTime, Spinner } from "@/ui";
import { Attachment } from "../Attachment";
import { authorName } from "../events";
import { sequence } from "../Markdown";
import { Fold, MessageBody } from "../MessageBody";
import { RevealMessage } from "../reveal";
import transcript from "../Transcript.module.css";
import type { TranslationMode } from "../translation";
import type { ChannelEvent, Row } from "../types";
import styles from "./Chat.module.css";
import { Item, ReferralCard } from "./Items";
import { excerptOf, isDelayed, isErased, type Media, messageOf, reactionsOf, type Version, versionsOf } from "./model";

/** What a message needs to know about its conversation. */
interface Names {
  /** The customer's display name. */
  customer: string;
  channel: string;
}

function Quote({ text, original, ...conversation }: Names & { text?: string | null; original?: Row }) {
  const reveal = use(RevealMessage);
  const names = useNames();
  // The service's copy of the text must not bring back a message that was deleted.
  const excerpt = original && isErased(original) ? t("chat.deleted") : text || (original && excerptOf(original));
  const content = (
    <>
      <strong>{original ? authorName(original, names, conversation) : t("chat.quote.earlier")}</strong>
      {excerpt && <span dir="auto">{excerpt}</span>}
    </>
  );
  return original && reveal ? (
    <button type="button" className={styles.quote} title={t("chat.quote.show")} onClick={() => reveal(original)}>
      {content}
    </button>
  ) : (
    <blockquote className={styles.quote}>{content}</blockquote>
  );
}

function MediaFile({ media: { kind, name, stored, failure } }: { media: Media }) {
  if (stored)
    return (
      <div className={styles.media} data-kind={kind}>
        <Attachment file={stored} plays />
      </div>
    );
  const hasFailed = failure !== undefined;
  return (
    <div className={styles.download} data-failed={hasFailed || undefined}>
      {hasFailed ? <CircleAlert /> : <Spinner isDecorative />}
      <span>
        {name ?? t(`chat.media.${kind}`)}
        <small>
          {hasFailed
            ? t("conversation.chat.media.failed", { reason: serverText(failure ?? "") })
            : t("chat.media.pending")}
        </small>
      </span>
    </div>
  );
}

function Content({ version: { text, items, media }, translates }: { version: Version; translates?: TranslationMode }) {
  return (
    <>
      {media.map((one) => (
        <MediaFile key={one.id} media={one} />
      ))}
      {text && (
        <div>
          <MessageBody body={{ text }} isExternal translates={translates} />
        </div>
      )}
      {sequence(items.map(renderItem))}
    </>
  );
}

const renderItem = (item: Version["items"][number]) => <Item item={item} />;
const renderEarlier = (version: Version) => (
  <li className={styles.stack}>
    <Content version={version} />
  </li>
);

/** The content of a message that has details from its messaging service, or that was edited or deleted there. */
export function ChatContent({ row, translates, ...conversation }: Names & { row: Row; translates: TranslationMode }) {
  if (isErased(row))
    return (
      <p className={styles.mark}>
        <Ban size={13} />
        {t("chat.deleted")}
      </p>
    );
  const { quote, referral, is_forwarded } = messageOf(row.details) ?? {};
  const { current, earlier } = versionsOf(row);
  return (
    <div className={styles.stack}>
      {is_forwarded && (
        <p className={styles.mark}>
          <Forward size={13} />
          {t("chat.forwarded")}
        </p>
      )}
      {referral && <ReferralCard referral={referral} />}
      {quote && <Quote {...conversation} text={quote.text} original={row.quoted} />}
      {row.entry.content.kind === "file" ? (
        <>
          <Attachment file={row.entry.content} />
          {row.edits && <Content version={current} />}
        </>
      ) : (
        <Content version={current} translates={translates} />
      )}
      {earlier.length > 0 && (
        <Fold label={t("chat.edited")}>
          <ol className={styles.versions} aria-label={t("chat.versions")}>
            {sequence(earlier.map(renderEarlier))}
          </ol>
        </Fold>
      )}
      {row.isDeleted && (
        <p className={styles.mark}>
          <Ban size={13} />
          {t("chat.deletedBySender")}
        </p>
      )}
    </div>
  );
}

/** Describes an event from a messaging service that no message in the transcript shows. */
function describeChannelEvent({ action, member }: ChannelEvent, customer: string): string {
  const name = member ?? customer;
  const withDetail = (label: string, value?: string | null) =>
    value ? t("inbox.filter.chip", { label, value }) : label;
  switch (action.type) {
    case "reaction":
      return action.emoji
        ? t("chat.event.reaction", { name, emoji: action.emoji })
        : t("chat.event.reactionRemoved", { name });
    case "edit":
      return withDetail(t("chat.event.edit", { name }), action.message.text);
    case "deletion":
      return t("chat.event.deletion", { name });
    case "referral":
      return t("chat.event.referral", { name });
    case "notice": {
      const key = `chat.notice.${action.kind}`;
      const label = t(isMessageKey(key) ? key : "chat.notice.other", { name });
      return withDetail(label, action.detail ?? (action.kind.startsWith("member_") ? member : undefined));
    }
    default:
      return t("conversation.event.unknown");
  }
}

/** A line about an event that stands alone, with the ad or link if it is a referral. */
export function ChatEvent({ event, customer, time }: { event: ChannelEvent; customer: string; time: ReactNode }) {
  return (
    <>
      <p className={transcript.event}>
        {describeChannelEvent(event, customer)} · {time}
      </p>
      {event.action.type === "referral" && (
        <div className={styles.referral}>
          <ReferralCard referral={event.action.referral} />
        </div>
      )}
    </>
  );
}

/** The reactions to a message, and its time of arrival if that was late. */
export function ChatFooter({ row, customer }: { row: Row; customer: string }) {
  const reactions = reactionsOf(row);
  return (
    <>
      {reactions.length > 0 && (
        <p className={styles.reactions}>
          {reactions.map(({ emoji, members }) => {
            const name = members.map((member) => member || customer).join(", ");
            const label = t("chat.reacted", { name, emoji });
            return (
              <span key={emoji} role="img" aria-label={label} title={label}>
                {emoji}
                {members.length > 1 && <small>{members.length}</small>}
              </span>
            );
          })}
        </p>
      )}
      {isDelayed(row) && <p className={styles.delay}>{t("chat.delayed", { time: formatTime(row.entry.at_ms) })}</p>}
    </>
  );
}
