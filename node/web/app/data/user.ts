import type { Permission, Schemas } from "@kaiwa/sdk";
import { replaceEqualDeep } from "@tanstack/react-query";
import { useSyncExternalStore } from "react";
import { credential } from "./client";

/** The signed-in user. `isEmbedded` means that they came with a `#token=` link, and may have no account. */
export type Session = Schemas["CurrentSession"] & { isEmbedded: boolean };

let session: Session | undefined;
credential.renewed.subscribe((user) => {
  session = replaceEqualDeep(session, { ...user, isEmbedded: credential.isEmbedded });
});

/** Returns the signed-in user. Throws unless `loadSession` has returned one. */
export function getSession(): Session {
  if (!session) throw new Error("the session is not loaded");
  return session;
}

/** Like `getSession`, and renders again when the user's name or permissions change. */
export function useSession(): Session {
  return useSyncExternalStore(credential.renewed.subscribe, getSession);
}

/** Returns whether the user has at least one of the permissions. */
export function useCan(...anyOf: [Permission, ...Permission[]]): boolean {
  return useSession().permissions.some((permission) => anyOf.includes(permission));
}

/** Returns whether the user has a permission for the whole workspace, and not only for their teams' queues. */
export function useCanInAllQueues(permission: Permission): boolean {
  const { permissions, all_queues } = useSession();
  return all_queues && permissions.includes(permission);
}

/** Returns whether the user can merge or block contacts, with the permission or in a shared inbox. */
export function useCanOnContacts(permission: "contacts:merge" | "blocklist:write"): boolean {
  const { permissions, inbox } = useSession();
  return permissions.includes(permission) || (Boolean(inbox?.shared_queues) && permissions.includes("contacts:write"));
}

/** Returns a Web Storage key or IndexedDB name that belongs to the user. Its data is deleted when they sign out. */
export function storageKey(name: string): string {
  const { tenant, agent } = getSession();
  return `kaiwa:${tenant}:${agent}:${name}`;
}
