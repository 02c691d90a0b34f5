import type { Conversation } from "@kaiwa/sdk";
import { Suspense } from "react";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { ErrorBoundary } from "@/ui";

const load = () => withCatalogs(import("./inbox"), "ai");
const PARTS = { approvals: lazyPage(load, "Approvals"), trace: lazyPage(load, "TraceSection") };

/** Loads a part of the inbox that only conversations with an AI agent need. */
export function AiPart({ part, conversation }: { part: keyof typeof PARTS; conversation: Conversation }) {
  const Part = PARTS[part];
  if (!conversation.attributes?.["staff.ai_agent"]) return null;
  return (
    <ErrorBoundary>
      <Suspense>
        <Part conversation={conversation} />
      </Suspense>
    </ErrorBoundary>
  );
}
