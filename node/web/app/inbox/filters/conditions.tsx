/** Loads the condition builder on first use, which keeps it out of the first load. */
import { Suspense } from "react";
import type { ConditionsDialogProps } from "@/conditions/ViewConditions";
import { loadCatalog, t } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { ErrorBoundary } from "@/ui";

const load = async () => (await Promise.all([import("@/conditions/ViewConditions"), loadCatalog("conditions")]))[0];
const LazyDialog = lazyPage(load, "ConditionsDialog");
const LazyLabel = lazyPage(load, "ConditionsLabel");

export function ConditionsDialog(props: ConditionsDialogProps) {
  return (
    <ErrorBoundary>
      <Suspense>
        <LazyDialog {...props} />
      </Suspense>
    </ErrorBoundary>
  );
}

export function ConditionsLabel({ json }: { json: string }) {
  const fallback = t("inbox.filter.conditions");
  return (
    <ErrorBoundary fallback={fallback}>
      <Suspense fallback={fallback}>
        <LazyLabel json={json} />
      </Suspense>
    </ErrorBoundary>
  );
}
