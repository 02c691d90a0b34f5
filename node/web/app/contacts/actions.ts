import { MailCheck, MailX } from "lucide-react";
import { api, errorMessage, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { type Contact, type ContactFilter, ofContact, updateContact } from "./queries";

export const showError = (error: unknown) => void toast.error(errorMessage(error));

/** Makes a change and announces it with an Undo button. `apply(false)` must revert `apply(true)`. */
export async function withUndo(message: string, apply: (isDone: boolean) => Promise<void>): Promise<void> {
  await apply(true);
  toast(message, { undo: () => apply(false).catch(showError) });
}

/** Returns the action that unsubscribes a contact from campaigns, or subscribes them again. */
export function subscriptionAction({ customer, fields }: Contact) {
  const was = fields.unsubscribed === true;
  const apply = (isDone: boolean) => updateContact(customer, { fields: { unsubscribed: isDone !== was } });
  return {
    label: t(was ? "contacts.resubscribe" : "contacts.unsubscribe"),
    keywords: t("contacts.keywords.unsubscribe"),
    icon: was ? MailCheck : MailX,
    run: () => withUndo(t(was ? "contacts.resubscribe.done" : "contacts.unsubscribe.done"), apply).catch(showError),
  };
}

export function saveFile(name: string, content: Blob): void {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  // Safari reads the URL after the click has returned.
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export async function exportContacts(query: ContactFilter & { text?: string }): Promise<void> {
  toast(t("contacts.export.started"));
  saveFile("contacts.csv", await unwrap(api.GET("/v1/contact-export", { params: { query }, parseAs: "blob" })));
}

export async function exportContact(customer: string, name: string): Promise<void> {
  toast(t("contacts.export.started"));
  saveFile(
    `${name}.json`,
    await unwrap(api.GET("/v1/contacts/{customer}/export", { ...ofContact(customer), parseAs: "blob" })),
  );
}
