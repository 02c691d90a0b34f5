import type { Schemas, TranscriptEntry } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { LayoutTemplate, Sticker } from "lucide-react";
import { memo, type ReactNode, Suspense } from "react";
import { errorMessage, useDirectory } from "@/data";
import { parseBody } from "@/data/body";
import { describeCallMarker, describeJoinedMark } from "@/data/callMarker";
import { language, t, withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { Badge, ErrorBoundary } from "@/ui";
import { translate } from "../queries";
import { ConversationLink } from "./ConversationLink";
import { mapUrl } from "./chat/model";
import { ExternalLink, Markdown, PlainText, Reference } from "./Markdown";
import styles from "./Message.module.css";
import { splitQuoted } from "./quotes";

const InteractiveContent = lazyPage(
  () => withCatalogs(import("./InteractiveContent"), "interactive"),
  "InteractiveContent",
);

let lastTranslation: Promise<unknown> = Promise.resolve();

/** Translates one message at a time, so that opening a conversation does not flood the model. */
function translateInTurn(text: string, signal: AbortSignal): Promise<string> {
  const result = lastTranslation.then(() => {
    signal.throwIfAborted();
    return translate(text, language);
  });
  lastTranslation = Promise.allSettled([result]);
  return result;
}

/** Content that is shown on request. */
export function Fold({ label, children }: { label: string; children: ReactNode }) {
  return (
    <details className={styles.fold}>
      <summary>{label}</summary>
      {children}
    </details>
  );
}

function Translated({ text, children }: { text: string; children: ReactNode }) {
  const { data, error } = useQuery({
    queryKey: ["translation", text],
    queryFn: ({ signal }) => translateInTurn(text, signal),
    staleTime: "static",
    gcTime: 1_800_000,
    retry: false,
  });
  if (data && data !== text)
    return (
      <>
        <PlainText text={data} />
        <Fold label={t("conversation.original")}>{children}</Fold>
      </>
    );
  return (
    <>
      {children}
      {error && <Fold label={t("conversation.notTranslated")}>{errorMessage(error)}</Fold>}
    </>
  );
}

function Place({ uri }: { uri: string }) {
  const [, latitude = "", longitude = ""] = /^geo:(-?[\d.]+),(-?[\d.]+)/.exec(uri) ?? [];
  const href = mapUrl(latitude, longitude);
  if (!href) return <p>{uri}</p>;
  return (
    <ExternalLink href={href}>
      {t("composer.location")} ({latitude}, {longitude})
    </ExternalLink>
  );
}

interface MessageBodyProps {
  body: Schemas["Text"];
  /** The stored entry, which connects an interactive message with its answer. */
  entry?: TranscriptEntry;
  /** Shows Markdown as plain text. Parsing a crafted message would freeze the page for many seconds. */
  isExternal?: boolean;
  foldsQuotes?: boolean;
  hasMentions?: boolean;
  translates?: boolean;
}

/** The content of a plain, Markdown or rich message. */
export const MessageBody = memo(function MessageBody({
  body,
  entry,
  isExternal,
  foldsQuotes,
  hasMentions,
  translates,
}: MessageBodyProps) {
  const agents = useDirectory().data?.agents;
  const { choices = [], ...parts } = parseBody(body);
  const { text, quoted } = foldsQuotes ? splitQuoted(parts.text) : { text: parts.text, quoted: "" };
  const mentions = hasMentions
    ? agents?.map(({ name }) => name).filter((name) => text.includes(`@${name}`))
    : undefined;
  const Text = parts.isMarkdown && !isExternal ? Markdown : PlainText;
  const content = (
    <Reference value={hasMentions ? ConversationLink : undefined}>
      <Text text={isExternal ? describeJoinedMark(text) : describeCallMarker(text)} mentions={mentions} />
    </Reference>
  );
  return (
    <>
      {translates && text && !parts.original ? <Translated text={text}>{content}</Translated> : content}
      {parts.original && (
        <Fold label={t("conversation.original")}>
          <PlainText text={parts.original} />
        </Fold>
      )}
      {quoted && (
        <Fold label={t("conversation.quoted")}>
          <Text text={quoted} />
        </Fold>
      )}
      {parts.place && <Place uri={parts.place} />}
      {parts.isInteractive && (
        <ErrorBoundary>
          <Suspense>
            <InteractiveContent body={body} entry={entry} />
          </Suspense>
        </ErrorBoundary>
      )}
      <div className={styles.choices}>
        {parts.template && <Badge icon={LayoutTemplate}>{t("composer.template.sent", { name: parts.template })}</Badge>}
        {parts.hasSticker && <Badge icon={Sticker}>{t("composer.sticker")}</Badge>}
        {[...new Set(choices)].map((choice) => (
          <span key={choice}>{choice}</span>
        ))}
      </div>
    </>
  );
});
