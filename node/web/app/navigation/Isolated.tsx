import { type ReactNode, Suspense } from "react";
import { t } from "@/i18n";
import { ErrorBoundary, isChunkError, reloadWhenReachable, toast } from "@/ui";

/** Wraps a dialog or control that has no room for a loading or error state. A failure is reported in a toast. */
export function Isolated({ onError, children }: { onError?: () => void; children: ReactNode }) {
  function report(error: unknown) {
    toast.error(t(isChunkError(error) ? "ui.chunkError" : "shell.partFailed"), {
      action: { label: t("ui.reload"), run: reloadWhenReachable },
    });
    onError?.();
  }
  return (
    <ErrorBoundary fallback={null} onError={report}>
      <Suspense>{children}</Suspense>
    </ErrorBoundary>
  );
}
