import type { Conversation, Schemas } from "@kaiwa/sdk";
import { keepPreviousData, useMutation, useQuery } from "@tanstack/react-query";
import { CalendarClock, CircleAlert, CirclePause, Paperclip } from "lucide-react";
import { useState } from "react";
import { api, customerName, errorMessage, keys, unwrap, useNames, useSession } from "@/data";
import { MARKDOWN } from "@/data/body";
import { serverText, t } from "@/i18n";
import { Button, ErrorState, formatDateTime, TextField, toast } from "@/ui";
import { accessTo } from "../access";
import { prepareReply } from "../claim";
import { FormDialog } from "../dialogs/FormDialog";
import { insertIntoDraft, isWorthKeeping, updateDraft } from "../drafts/drafts";
import { FutureTimeField, localTime } from "../pickers";
import { pathOf } from "../queries";
import { snoozePresets } from "../snoozePresets";
import { MessageBody } from "../transcript/MessageBody";
import styles from "./Scheduled.module.css";
import { announceScheduled } from "./schedule";

type Reply = Schemas["ScheduledReply"];
type Recipients = Schemas["EmailRecipient"][];
interface ReplyProps {
  conversation: Conversation;
  reply: Reply;
}

const LISTS = ["to", "cc", "bcc"] as const;
const paramsOf = ({ conversation: { conversation }, reply }: ReplyProps) => ({ path: { conversation, seq: reply.id } });
const joined = (recipients: Recipients = []) => recipients.map(({ address }) => address).join(", ");

/** Parses a list of addresses. Those that were recipients `before` keep their names. */
function parse(text: string, before: Recipients = []): Recipients {
  const addresses = text.split(/[\s,;、]+/).filter(Boolean);
  return addresses.map((address) => before.find((one) => one.address === address) ?? { address });
}

/** Gives an empty draft the recipients of a canceled email. The defaults could include someone whom its author had removed. */
function restoreEnvelope({ conversation, reply: { email, reason } }: ReplyProps): void {
  if (!email || reason === "recipient_changed") return;
  const { to, cc = [], bcc, subject, quote, signature } = email;
  const fields = {
    to,
    cc,
    bcc,
    subject: subject ?? undefined,
    quote: quote ?? undefined,
    signature: signature ?? undefined,
  };
  updateDraft(conversation.conversation, "reply", (draft) =>
    isWorthKeeping(draft) ? draft : { ...draft, email: fields },
  );
}

function EditDialog({ onClose, ...props }: ReplyProps & { onClose: () => void }) {
  const { body, email, send_at_ms } = props.reply;
  const [text, setText] = useState(body.text);
  const [time, setTime] = useState(() =>
    localTime(send_at_ms > Date.now() ? send_at_ms : snoozePresets(new Date()).hour),
  );
  const [lists, setLists] = useState({ to: joined(email?.to), cc: joined(email?.cc), bcc: joined(email?.bcc) });
  const [subject, setSubject] = useState(email?.subject ?? "");

  async function save() {
    const at = Date.parse(time);
    await prepareReply(props.conversation.conversation);
    await unwrap(
      api.PUT("/v1/conversations/{conversation}/scheduled-replies/{seq}", {
        params: paramsOf(props),
        body: {
          send_at_ms: at,
          body: { ...body, text },
          // The conversation may have moved to a channel without emails.
          email:
            email && !props.conversation.live
              ? {
                  ...email,
                  subject,
                  to: parse(lists.to, email.to),
                  cc: parse(lists.cc, email.cc),
                  bcc: parse(lists.bcc, email.bcc),
                }
              : undefined,
        },
      }),
    );
    announceScheduled(at);
  }

  return (
    <FormDialog
      size="lg"
      title={t("conversation.later.edit")}
      submitLabel={t("conversation.later.submit")}
      onSubmit={save}
      onClose={onClose}
    >
      {email &&
        LISTS.filter((list) => list !== "bcc" || email.bcc?.length).map((list) => (
          <TextField
            key={list}
            label={t(`conversation.later.${list}`)}
            isRequired={list === "to"}
            value={lists[list]}
            onChange={(value) => setLists({ ...lists, [list]: value })}
          />
        ))}
      {email && <TextField label={t("conversation.subject.label")} value={subject} onChange={setSubject} />}
      <TextField
        autoFocus
        multiline
        rows={7}
        isRequired={!email}
        label={t("conversation.new.message")}
        value={text}
        onChange={setText}
      />
      <FutureTimeField value={time} onChange={setTime} />
    </FormDialog>
  );
}

function ScheduledReply(props: ReplyProps) {
  const { conversation, reply } = props;
  const { status, reason, email, author } = reply;
  const session = useSession();
  const { agentName } = useNames();
  const [isEditing, setEditing] = useState(false);
  const { canReply, canUpdate } = accessTo(conversation, session);
  const isOwn = author === session.agent;
  const onError = (error: unknown) => toast.error(errorMessage(error));
  const send = useMutation({
    async mutationFn() {
      await prepareReply(conversation.conversation);
      const params = paramsOf(props);
      await unwrap(api.POST("/v1/conversations/{conversation}/scheduled-replies/{seq}/send", { params, body: {} }));
    },
    onError,
  });
  const cancel = useMutation({
    async mutationFn() {
      // The converter loads first, because the text is gone from the server afterward.
      const { text, media_type } = reply.body;
      const content = media_type === MARKDOWN ? (await import("../drafts/html")).toReply(text) : text;
      await unwrap(api.DELETE("/v1/conversations/{conversation}/scheduled-replies/{seq}", { params: paramsOf(props) }));
      if (isOwn) {
        restoreEnvelope(props);
        insertIntoDraft(conversation.conversation, content);
      }
      toast(t(isOwn ? "conversation.later.canceledOwn" : "conversation.later.canceled"));
    },
    onError,
  });

  const Icon = status === "scheduled" ? CalendarClock : status === "held" ? CirclePause : CircleAlert;
  const mayReply = canReply && !conversation.merged_into && !conversation.spam;
  const files = email?.attachments?.length;
  return (
    <article className={styles.reply} data-status={status} aria-label={t("conversation.later.label")}>
      <p className={styles.status}>
        <Icon size={14} />
        <span>
          <strong>
            {reason
              ? t(`conversation.later.reason.${reason}`, {
                  name: customerName(conversation),
                  detail: serverText(reply.detail ?? ""),
                })
              : t("conversation.later.done", { time: formatDateTime(reply.send_at_ms) })}
          </strong>
          {author && !isOwn && ` · ${agentName(author)}`}
        </span>
      </p>
      {email && (
        <p className={styles.envelope}>
          {LISTS.filter((list) => email[list]?.length)
            .map((list) => `${t(`conversation.later.${list}`)}: ${joined(email[list])}`)
            .join(" · ")}
        </p>
      )}
      <MessageBody body={reply.body} />
      {files ? (
        <p className={styles.envelope}>
          <Paperclip size={12} /> {t("conversation.later.files", { count: files })}
        </p>
      ) : null}
      <div className={styles.actions}>
        {(isOwn || canUpdate || canReply) && (
          <Button size="sm" variant="ghost" isPending={cancel.isPending} onPress={() => cancel.mutate()}>
            {t("conversation.later.cancel")}
          </Button>
        )}
        {mayReply && (
          <Button size="sm" onPress={() => setEditing(true)}>
            {t("common.edit")}
          </Button>
        )}
        {/* Such a reply was written, and perhaps addressed, to someone else. */}
        {mayReply && reason !== "recipient_changed" && (
          <Button size="sm" isPending={send.isPending} onPress={() => send.mutate()}>
            {t("conversation.later.sendNow")}
          </Button>
        )}
      </div>
      {isEditing && <EditDialog {...props} onClose={() => setEditing(false)} />}
    </article>
  );
}

/** A conversation's unsent replies. `version` is the sequence number of its latest `scheduled_reply` entry. */
export function ScheduledReplies({ conversation, version }: { conversation: Conversation; version: number }) {
  const params = pathOf(conversation);
  const { data, error, refetch } = useQuery({
    queryKey: [...keys.history, "scheduled-replies", conversation.conversation, version],
    queryFn: () => unwrap(api.GET("/v1/conversations/{conversation}/scheduled-replies", { params })),
    placeholderData: keepPreviousData,
    staleTime: Infinity,
    gcTime: 0,
  });
  if (error && !data) return <ErrorState compact error={error} onRetry={refetch} />;
  return data?.replies.map((reply) => <ScheduledReply key={reply.id} conversation={conversation} reply={reply} />);
}
