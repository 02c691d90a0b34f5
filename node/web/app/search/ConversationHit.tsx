import type { Schemas } from "@kaiwa/sdk";
import { Link } from "@tanstack/react-router";
import { Fragment } from "react";
import { customerName, displayName, referenceOf, useNames } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import { attributeLabel, isTechnical } from "@/panel/attributes";
import { Avatar, channelLabel, formatDate, formatDateTime, Identifier, StatusBadge, Tag } from "@/ui";
import styles from "./SearchPage.module.css";

type Excerpt = Schemas["SearchExcerpt"];

function Highlighted({ text, highlights }: Excerpt) {
  if (highlights.length === 0) return <Identifier>{text}</Identifier>;
  return (
    <>
      {highlights.map(({ start, end }, index) => (
        <Fragment key={start}>
          {text.slice(highlights[index - 1]?.end ?? 0, start)}
          <mark>{text.slice(start, end)}</mark>
        </Fragment>
      ))}
      {text.slice(highlights.at(-1)?.end ?? 0)}
    </>
  );
}

const fieldName = (field: string) => field.slice(field.lastIndexOf(".") + 1);

/** Returns whether a match is in a technical attribute. Custom fields are stored as such, but are worth showing. */
const isHidden = (field: string) =>
  field.startsWith("attributes.") && !field.includes(".field.") && isTechnical(field.slice("attributes.".length));

/** A search result with the passages that matched. */
export function ConversationHit({ conversation, excerpts }: Schemas["ConversationMatch"]) {
  const { number, subject, channel, status, started_at_ms, preview, tags } = conversation;
  const assignee = useNames().assigneeName(conversation);
  const name = customerName(conversation);
  // A match in the name or subject is highlighted in place instead of being repeated.
  const inPlace = (text: string) => (
    <Highlighted {...(excerpts.find((excerpt) => excerpt.text === text) ?? { text, highlights: [] })} />
  );
  const passages = excerpts.filter(
    ({ field, text }) => !field || (text !== name && text !== subject && field !== "customer" && !isHidden(field)),
  );
  return (
    <Link to="/conversations/$number" params={{ number: referenceOf(conversation) }} className={styles.hit}>
      <Avatar name={name} channel={channel} />
      <div className={styles.body}>
        <div className={styles.title}>
          <span className="truncate">{inPlace(subject || name)}</span>
          <StatusBadge status={status} spam={conversation.spam} deleted={conversation.deleted} />
        </div>
        {passages.map((excerpt) => (
          <p key={`${excerpt.seq} ${excerpt.field} ${excerpt.text}`}>
            {excerpt.field && <span className={styles.muted}>{attributeLabel(fieldName(excerpt.field))}: </span>}
            <Highlighted {...excerpt} />
          </p>
        ))}
        {passages.length === 0 && preview && <p className="truncate">{describePreview(preview)}</p>}
        <div className={styles.meta}>
          {subject && <span className={styles.customer}>{inPlace(name)}</span>}
          <span>#{number}</span>
          <span>{channelLabel(channel)}</span>
          <span title={formatDateTime(started_at_ms)}>{formatDate(started_at_ms)}</span>
          {assignee && <span>{t("inbox.row.assignee", { name: assignee })}</span>}
          {tags?.map((tag) => (
            <Tag key={tag}>{displayName("tag", tag)}</Tag>
          ))}
        </div>
      </div>
    </Link>
  );
}
