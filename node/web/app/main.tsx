import "@/ui/global.css";
import { QueryClientProvider } from "@tanstack/react-query";
import { RouterProvider } from "@tanstack/react-router";
import { StrictMode } from "react";
import * as Aria from "react-aria-components";
import { createRoot } from "react-dom/client";
import { queryClient } from "@/data";
import { language, locale } from "@/i18n";
import { followLink, setRouter } from "@/navigation/links";
import { watchPreferences } from "@/navigation/preferences";
import { Toaster, watchPrinting, watchValidation } from "@/ui";
import { router } from "./router";

document.documentElement.lang = language;
document.documentElement.dir = Aria.isRTL(locale) ? "rtl" : "ltr";
watchPreferences();
watchPrinting();
watchValidation();
setRouter(router);

createRoot(document.getElementById("root") as HTMLElement).render(
  <StrictMode>
    <QueryClientProvider client={queryClient}>
      <Aria.I18nProvider locale={locale}>
        <Aria.RouterProvider navigate={followLink}>
          <RouterProvider router={router} />
          <Toaster />
        </Aria.RouterProvider>
      </Aria.I18nProvider>
    </QueryClientProvider>
  </StrictMode>,
);
