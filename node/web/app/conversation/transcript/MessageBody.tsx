import type { Schemas, TranscriptEntry } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { LayoutTemplate, Sticker } from "lucide-react";
import { memo, type ReactNode, Suspense } from "react";
import { errorMessage, useDirectory } from "@/data";
import { parseBody } from "@/data/body";
import { describeCallMarker, describeJoinedMark } from "@/data/callMarker";
import { language, locale, t, withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { Badge, Button, ErrorBoundary } from "@/ui";
import { translate } from "../queries";
import { ConversationLink } from "./ConversationLink";
import { mapUrl } from "./chat/model";
import { ExternalLink, Markdown, PlainText, Reference } from "./Markdown";
import styles from "./Message.module.css";
import { splitQuoted } from "./quotes";
import type { TranslationMode } from "./translation";

const InteractiveContent = lazyPage(
  () => withCatalogs(import("./InteractiveContent"), "interactive"),
  "InteractiveContent",
);

let lastTranslation: Promise<unknown> = Promise.resolve();

/** Translates one message at a time, so that opening a conversation does not flood the model. */
function translateInTurn(text: string, signal: AbortSignal): Promise<Schemas["Translation"]> {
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

const languageName = (code: string) => new Intl.DisplayNames(locale, { type: "language" }).of(code) ?? code;

function Translated({ text, isRequested, children }: { text: string; isRequested: boolean; children: ReactNode }) {
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ["translation", text],
    queryFn: ({ signal }) => translateInTurn(text, signal),
    staleTime: "static",
    gcTime: 1_800_000,
    retry: false,
  });
  const source = data?.source_language;
  if (data && data.text.trim() !== text.trim())
    return (
      <>
        <PlainText text={data.text} />
        <Fold
          label={
            source
              ? t("conversation.translation.from", { language: languageName(source) })
              : t("conversation.translation.done")
          }
        >
          {children}
        </Fold>
      </>
    );
  const failure = error && !isFetching && (
    <>
      {errorMessage(error)}{" "}
      <Button size="sm" variant="ghost" onPress={() => refetch()}>
        {t("common.retry")}
      </Button>
    </>
  );
  return (
    <>
      {children}
      {isRequested ? (
        <p className={styles.edited} role="status">
          {failure || t(data ? "conversation.translation.unchanged" : "conversation.translation.pending")}
        </p>
      ) : (
        failure && <Fold label={t("conversation.notTranslated")}>{failure}</Fold>
      )}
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
  translates?: TranslationMode;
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
      {translates && text && !parts.original ? (
        <Translated text={text} isRequested={translates === "requested"}>
          {content}
        </Translated>
      ) : (
        content
      )}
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
