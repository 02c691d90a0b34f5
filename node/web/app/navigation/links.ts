import type { AnyRouter } from "@tanstack/react-router";
import { isAppPath } from "./destinations";

let router: AnyRouter | undefined;

/** Sets the router that `followLink` uses. It cannot be imported here, because it imports every screen. */
export function setRouter(created: AnyRouter): void {
  router = created;
}

/** Follows a same-origin link, without loading the page again if it leads into the application. */
export function followLink(href: string): void {
  if (router && isAppPath(href)) void router.navigate({ href });
  else location.assign(href);
}
