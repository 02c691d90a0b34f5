export interface Invitee {
  email: string;
  name: string;
}

/** Turns `mia.berg+work@example.com` into `Mia Berg`. */
function nameOf(email: string): string {
  const words = email.replace(/[+@].*/, "").match(/[^._]+/g) ?? [email];
  return words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join(" ");
}

/** Reads a pasted list of addresses, with or without names. Repeated addresses count once. */
export function parseInvitees(text: string): { invitees: Invitee[]; invalid: string[] } {
  const invitees = new Map<string, Invitee>();
  const invalid: string[] = [];
  const items = text.normalize("NFKC").matchAll(/(?:"([^"]*)" *|([^,;、\n<>@"]*))<([^<>]*)>|[^\s,;、]+/g);
  for (const [whole, quoted, plain, bracketed] of items) {
    const email = (bracketed ?? whole).trim();
    if (!/^[^\s@<>]+@[^\s@<>]+$/.test(email)) invalid.push(whole.trim());
    else invitees.set(email.toLowerCase(), { email, name: (quoted ?? plain)?.trim() || nameOf(email) });
  }
  return { invitees: [...invitees.values()], invalid };
}
