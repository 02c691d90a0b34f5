import type { Conversation } from "@kaiwa/sdk";
import { startTransition, useEffect, useState } from "react";
import { AiPart } from "@/ai/lazy";
import { BESIDE_CONVERSATION } from "@/contacts/queries";
import { useCan, useResources } from "@/data";
import { ContactCard } from "@/profile/ContactCard";
import { RiskSection } from "@/reports/insights/RiskSection";
import { ErrorBoundary, SkeletonRows } from "@/ui";
import { Articles } from "./Articles";
import { Context, Summary } from "./Context";
import { Details } from "./Details";
import { History } from "./History";
import { Integration } from "./Integration";
import { Routing } from "./Routing";
import { SharedWith } from "./SharedWith";
import { Sla } from "./Sla";

/** Lets the transcript load first, and spares external systems while an agent skims through a list. */
const LOOKUP_DELAY_MS = 150;

/**
 * Everything about a conversation besides its transcript. A section that fails leaves the others working. Key it by the
 * conversation's ID. `onInsert` is called when an article has been added to the draft.
 */
export function SidePanel({ conversation, onInsert }: { conversation: Conversation; onInsert?: () => void }) {
  const canReadContacts = useCan("contacts:read");
  const integrations = useResources("integration").data ?? [];
  const [isSettled, setSettled] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => startTransition(() => setSettled(true)), LOOKUP_DELAY_MS);
    return () => clearTimeout(timer);
  }, []);
  const lookups = [
    canReadContacts && <ContactCard key="contact" conversation={conversation} />,
    canReadContacts && (
      <RiskSection key="risk" hidesLow customer={conversation.customer} caching={BESIDE_CONVERSATION} />
    ),
    <SharedWith key="shared" conversation={conversation} />,
    <Context key="context" conversation={conversation} />,
    ...integrations.map(({ name }) => (
      <Integration key={`integration ${name}`} name={name} conversation={conversation} />
    )),
    canReadContacts && <History key="history" conversation={conversation} />,
    <Articles key="articles" conversation={conversation} onInsert={onInsert} />,
    <Routing key="routing" conversation={conversation} />,
  ];
  const sections = [
    <Details key="details" conversation={conversation} />,
    <Sla key="sla" conversation={conversation} />,
    <Summary key="summary" conversation={conversation} />,
    <AiPart key="ai" part="trace" conversation={conversation} />,
    ...(isSettled ? lookups : [<SkeletonRows key="loading" count={2} />]),
  ];
  return sections.map((section) => section && <ErrorBoundary key={section.key}>{section}</ErrorBoundary>);
}
