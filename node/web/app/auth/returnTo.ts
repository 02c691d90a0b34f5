import { isAppPath } from "@/navigation/destinations";

/** Returns the path and query of a `return_to` parameter if it names a staff page of `origin`. */
export function safeReturnTo(value: string | null, origin: string): string | undefined {
  if (!value || !URL.canParse(value, origin)) return undefined;
  const url = new URL(value, origin);
  const isStaffPage = isAppPath(url.pathname) || url.pathname === "/workspace";
  return url.origin === origin && isStaffPage ? url.pathname + url.search : undefined;
}
