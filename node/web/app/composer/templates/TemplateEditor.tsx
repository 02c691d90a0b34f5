import { type ComponentProps, Suspense } from "react";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { ErrorBoundary, SkeletonRows } from "@/ui";

const Editor = lazyPage(() => withCatalogs(import("./Editor"), "templates"), "Editor");

/** Chooses a template and its values. It is loaded on demand, because few channels have templates. */
export function TemplateEditor(props: ComponentProps<typeof Editor>) {
  return (
    <ErrorBoundary>
      <Suspense fallback={<SkeletonRows count={3} />}>
        <Editor {...props} />
      </Suspense>
    </ErrorBoundary>
  );
}
