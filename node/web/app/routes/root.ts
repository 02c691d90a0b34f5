import { createRootRoute, createRoute, redirect } from "@tanstack/react-router";
import { loadSession, signInUrl, useOfflineStart } from "@/data";
import { LoadingPage } from "@/navigation/StatusPages";
import { AppShell } from "@/shell/AppShell";

export const rootRoute = createRootRoute();

let isSignedIn = false;

async function requireSession(returnTo: string): Promise<void> {
  isSignedIn = (await loadSession()) !== null;
  // Loading the page again also discards a rejected token.
  if (!isSignedIn) throw redirect({ href: signInUrl(returnTo), reloadDocument: true, replace: true });
  if (useOfflineStart.getState()) await import("@/offline").then(({ startOffline }) => startOffline(), console.warn);
}

/** The parent of all routes that need a signed-in user. It renders the navigation around them. */
export const appRoute = createRoute({
  getParentRoute: () => rootRoute,
  id: "app",
  beforeLoad: ({ location }) => (isSignedIn ? undefined : requireSession(location.pathname + location.searchStr)),
  component: AppShell,
  pendingComponent: LoadingPage,
});
