import type { Schemas } from "@kaiwa/sdk";
import { customerName, displayName } from "@/data";
import { t } from "@/i18n";
import type { Contact } from "./queries";

export const PHONE_CHANNELS = ["sms", "voice", "whatsapp"];

/** Returns whether an ID comes from the workspace's own systems, and so means something to staff. */
export const isExternalId = (customer: string) =>
  !/^((email|sms|voice|channel|unverified):|(visitor|contact)-\w{20}$)/.test(customer);

/** Returns whether staff chose an address as the primary email address or phone number. */
export const isPrimary = ({ fields }: Contact, address: string) =>
  address === fields.primary_email || address === fields.primary_phone;

/** Returns the primary addresses, the stored ones with verified ones first, and then those from a conversation. */
export function allAddresses(contact: Contact): Schemas["ContactAddress"][] {
  const { addresses, provided } = contact;
  const given = Object.entries({ email: provided.email, voice: provided.phone }).flatMap(([channel, detail]) =>
    detail ? { channel, address: detail.value, verification: detail.verification } : [],
  );
  // Customers cannot store an address. The API uses their source for one that staff added without verifying it.
  const stored = addresses.map((one) =>
    one.verification.source === "customer"
      ? { ...one, verification: { ...one.verification, source: "staff" as const } }
      : one,
  );
  const all = [
    ...stored.toSorted((a, b) => Number(b.verification.verified) - Number(a.verification.verified)),
    ...given,
  ];
  return all.toSorted((a, b) => Number(isPrimary(contact, b.address)) - Number(isPrimary(contact, a.address)));
}

/** Returns the addresses that staff can correct or remove. One from a token changes only with the token. */
export function editableAddresses({ addresses, provided }: Contact): Schemas["ContactAddress"][] {
  const typed = Object.entries({ email: provided.email, sms: provided.phone }).flatMap(([channel, detail]) =>
    detail && !detail.verification.verified
      ? { channel, address: detail.value, verification: detail.verification }
      : [],
  );
  return [...addresses, ...typed];
}

export const emailOf = (contact: Contact) => allAddresses(contact).find(({ address }) => address.includes("@"));
export const phoneOf = (contact: Contact) =>
  allAddresses(contact).find(({ channel }) => PHONE_CHANNELS.includes(channel));

/** Names a customer of whom only the ID is known. */
export function fallbackName(customer: string): string {
  return isExternalId(customer) || customer.startsWith("visitor-")
    ? customerName({ customer, attributes: {} })
    : t("contacts.unnamed");
}

export function contactName(contact: Contact): string {
  return contact.name || (emailOf(contact) ?? phoneOf(contact))?.address || fallbackName(contact.customer);
}

/** Returns a line that tells contacts of the same name apart. */
export function contactDetail(contact: Contact): string {
  const main = emailOf(contact) ?? phoneOf(contact);
  const parts = [
    contact.name && main?.address,
    main?.verification.verified === false && t("contacts.unverified"),
    contact.company?.name,
  ];
  return parts.filter(Boolean).join(" · ");
}

export function fieldLabel(name: string): string {
  return displayName("customer_field", name);
}

export function fieldText(value: Schemas["Attribute"] | null | undefined): string {
  return typeof value === "boolean" ? t(value ? "common.yes" : "common.no") : String(value ?? "");
}

/** Returns the address at which a channel account can reach a contact. */
export function addressOn(
  { channel, email, sms }: Schemas["ChannelAccountSummary"],
  contact?: Contact,
): string | undefined {
  if (!contact) return undefined;
  const similar = email ? emailOf(contact) : sms || PHONE_CHANNELS.includes(channel) ? phoneOf(contact) : undefined;
  if ((email || sms) && similar && isPrimary(contact, similar.address)) return similar.address;
  return (allAddresses(contact).find((address) => address.channel === channel) ?? similar)?.address;
}
