import type { Conversation } from "@kaiwa/sdk";
import { ArrowUpDown } from "lucide-react";
import { type ReactNode, Suspense, startTransition, useEffect, useState } from "react";
import { AiPart } from "@/ai/lazy";
import { BESIDE_CONVERSATION } from "@/contacts/queries";
import { isLogged } from "@/conversation/access";
import { displayName, useCan, useDirectory, useResources } from "@/data";
import { t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { ContactCard, CustomerCard } from "@/profile/ContactCard";
import { RiskSection } from "@/reports/insights/RiskSection";
import { Button, ErrorBoundary, SkeletonRows } from "@/ui";
import { inOrder } from "@/ui/order";
import { Articles } from "./Articles";
import { Context, Summary } from "./Context";
import { Details } from "./Details";
import { Followers } from "./Followers";
import { History } from "./History";
import { Integration } from "./Integration";
import { useSectionOrder } from "./order";
import styles from "./Panel.module.css";
import { Routing } from "./Routing";
import { SharedWith } from "./SharedWith";
import { Sla } from "./Sla";

const ReorderDialog = lazyPage(() => import("@/ui/ReorderDialog"), "ReorderDialog");
const Visit = lazyPage(() => import("./Visit"), "Visit");

/** Lets the transcript load first, and spares external systems while an agent skims through a list. */
const LOOKUP_DELAY_MS = 150;

/**
 * Everything about a conversation besides its transcript. A section that fails leaves the others working. Key it by the
 * conversation's ID. `onInsert` is called when an article has been added to the draft.
 */
export function SidePanel({ conversation, onInsert }: { conversation: Conversation; onInsert?: () => void }) {
  const canReadContacts = useCan("contacts:read");
  useDirectory();
  const integrations = useResources("integration").data ?? [];
  const [isReordering, setReordering] = useState(false);
  const [isSettled, setSettled] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => startTransition(() => setSettled(true)), LOOKUP_DELAY_MS);
    return () => clearTimeout(timer);
  }, []);

  // The user's order is stored by `id`, so it must not change.
  const section = (id: string, title: string, content: ReactNode) => ({ id, title, content });
  const lookup = (id: string, title: string, content: ReactNode) => section(id, title, isSettled && content);
  // A logged ticket becomes a chat only if the customer answers a reply.
  const isChat = conversation.channel === "web_chat" && (conversation.phase !== "closed" || !isLogged(conversation));
  const defaults = [
    section(
      "contact",
      t("contacts.contact"),
      canReadContacts && isSettled ? (
        <ContactCard conversation={conversation} />
      ) : (
        <CustomerCard conversation={conversation} isLoading={canReadContacts} />
      ),
    ),
    section("details", t("panel.details"), <Details conversation={conversation} />),
    lookup("visit", t("panel.visit.title"), <Suspense>{isChat && <Visit conversation={conversation} />}</Suspense>),
    section("sla", t("panel.sla.title"), <Sla conversation={conversation} />),
    section("summary", t("panel.summary"), <Summary conversation={conversation} />),
    section("ai", t("panel.aiTrace"), <AiPart part="trace" conversation={conversation} />),
    canReadContacts &&
      lookup(
        "risk",
        t("insights.risk.score"),
        <RiskSection hidesLow customer={conversation.customer} caching={BESIDE_CONVERSATION} />,
      ),
    lookup("followers", t("panel.followers.title"), <Followers conversation={conversation} />),
    lookup("shared", t("explanation.sharing.title"), <SharedWith conversation={conversation} />),
    lookup("context", t("panel.context"), <Context conversation={conversation} />),
    ...integrations.map(({ name }) =>
      lookup(
        `integration ${name}`,
        displayName("integration", name),
        <Integration name={name} conversation={conversation} />,
      ),
    ),
    canReadContacts && lookup("history", t("panel.history.title"), <History conversation={conversation} />),
    lookup("articles", t("panel.articles.title"), <Articles conversation={conversation} onInsert={onInsert} />),
    lookup("routing", t("explanation.routing.title"), <Routing conversation={conversation} />),
  ];
  const order = useSectionOrder(({ ids }) => ids);
  const sections = inOrder(
    defaults.filter((item) => item !== false),
    order,
  );
  return (
    <>
      {sections.map(({ id, content }) => (
        <ErrorBoundary key={id}>{content}</ErrorBoundary>
      ))}
      {isSettled ? (
        <Button
          variant="ghost"
          size="sm"
          icon={ArrowUpDown}
          className={styles.reorder}
          onPress={() => setReordering(true)}
        >
          {t("panel.order.title")}
        </Button>
      ) : (
        <SkeletonRows count={2} />
      )}
      {isReordering && (
        <Isolated onError={() => setReordering(false)}>
          <ReorderDialog
            title={t("panel.order.title")}
            description={t("panel.order.hint")}
            groups={[{ items: sections }]}
            onChange={(ids) => useSectionOrder.setState({ ids })}
            onClose={() => setReordering(false)}
          />
        </Isolated>
      )}
    </>
  );
}
