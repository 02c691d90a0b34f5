import type { Conversation } from "@kaiwa/sdk";
import { Suspense } from "react";
import { useResources } from "@/data";
import { loadCatalog } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { ErrorBoundary } from "@/ui";

const load = async () => (await Promise.all([import("./MacroMenu"), loadCatalog("automation")]))[0];
const MacroMenu = lazyPage(load, "MacroMenu");

/** Loads the macro menu if the workspace has macros. */
export function Macros(props: { conversation: Conversation; isActive: boolean }) {
  const macros = useResources("macro").data;
  if (!macros?.length) return null;
  return (
    <ErrorBoundary fallback={<span />}>
      <Suspense>
        <MacroMenu key={props.conversation.conversation} {...props} macros={macros} />
      </Suspense>
    </ErrorBoundary>
  );
}
