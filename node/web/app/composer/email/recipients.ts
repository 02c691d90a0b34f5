import type { Schemas } from "@kaiwa/sdk";

export type Recipient = Schemas["EmailRecipient"];

/** Dots are not checked in the local part, because Japanese carriers have issued addresses such as `taro..y.@`. */
const ADDRESS = /^(?:[^\s@<>()[\]\\,;:"]+|"[^"]+")@(?:[\p{L}\p{N}][\p{L}\p{M}\p{N}-]*\.)+[\p{L}\p{M}\p{N}-]{2,}$/u;
const ITEM = /(?:"(?:[^"\\\n]|\\.)*"|<[^<>\n]*>|[^,;、，；\t\r\n])+/g;

/** Returns whether text looks like an email address. The server has the last word. */
export const isAddress = (text: string) => text.length <= 254 && ADDRESS.test(text);

export const isSameAddress = (a: string, b: string) => a.toLowerCase() === b.toLowerCase();

export const formatRecipient = ({ name, address }: Recipient) => (name ? `${name} <${address}>` : address);

const cleanAddress = (text: string) =>
  text
    .normalize("NFKC")
    .trim()
    .replace(/^mailto:/i, "");

function parseItem(item: string): Recipient[] {
  const [, label, address, rest = ""] = /^((?:"[^"]*"|[^<"])*)<([^<>]+)>(.*)$/.exec(item) ?? [];
  if (address) {
    const name = label?.trim().replace(/^(["'])(.*)\1$/, "$2") || undefined;
    return [{ name, address: cleanAddress(address) }, ...parseItem(rest)];
  }
  const words = item.split(/\s+/).filter(Boolean).map(cleanAddress);
  return words.every(isAddress) ? words.map((word) => ({ address: word })) : [{ address: item.trim() }];
}

/**
 * Reads recipients that were typed, or copied from an email client or a spreadsheet. Text that is not an address
 * becomes an invalid recipient, so that the user sees it.
 */
export function parseRecipients(text: string): Recipient[] {
  // Outlook separates recipients with semicolons, and does not quote the comma in `Marsh, Paula <…>`.
  const quoted = text.replace(/(^|[;\n]) *([^\s@<>",;.]+, [^@<>",;\n]+?) *(?=<)/g, '$1"$2" ');
  return quoted.match(ITEM)?.flatMap(parseItem) ?? [];
}

/** Removes repeated addresses. */
export const distinct = <Item extends Recipient>(all: Item[]) =>
  all.filter((one, index) => all.findIndex(({ address }) => isSameAddress(address, one.address)) === index);
