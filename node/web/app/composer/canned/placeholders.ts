const CUSTOMER = /\{\{ *customer(?:_first_name)? *\}\}/.source;

const firstName = (name: string) => name.trim().split(/\s/)[0] ?? "";

export interface Names {
  /** Absent if the customer has no name by which to address them. */
  customer?: string;
  agent: string;
}

/**
 * Fills the `{{ customer }}` and `{{ agent }}` placeholders of a canned response, and their `_first_name` forms.
 * If the customer's name is unknown, the text is reworded to do without it.
 */
export function fillPlaceholders(template: string, names: Names): string {
  const text = names.customer
    ? template
    : template
        .replace(new RegExp(`${CUSTOMER} ?(様|さま|さん)`, "g"), "お客様")
        .replace(new RegExp(`\\b(Dear) ${CUSTOMER}`, "gi"), "$1 customer")
        .replace(new RegExp(`^${CUSTOMER}[,、]? *(.?)`, "gm"), (_, first: string) => first.toUpperCase())
        .replace(new RegExp(`[,、]? ?${CUSTOMER}`, "g"), "");
  return text.replace(
    /\{\{ *(customer|agent)(_first_name)? *\}\}/g,
    (_, who: "customer" | "agent", isFirst?: string) => (isFirst ? firstName(names[who] ?? "") : (names[who] ?? "")),
  );
}

/** Like `fillPlaceholders`, for Markdown. Customers choose their names, so a name must not become a link. */
export function fillMarkdown(template: string, { customer, agent }: Names): string {
  const literal = (name: string) => name.replace(/[!-/:-@[-`{-~]/g, "\\$&");
  const text = customer ? template : template.replace(new RegExp(`(\\*{1,3}|~~|\`)(${CUSTOMER})\\1`, "g"), "$2");
  return fillPlaceholders(text, { customer: customer && literal(customer), agent: literal(agent) });
}

/** Replaces the full and first names in a sent message with placeholders, so that it suits the next customer. */
export function toPlaceholders(text: string, names: Partial<Names>): string {
  const variables = new Map<string, string>();
  for (const variable of ["agent", "customer"] as const) {
    const name = names[variable]?.trim() ?? "";
    if (firstName(name).length > 1) variables.set(firstName(name), `${variable}_first_name`);
    if (name.length > 1) variables.set(name, variable);
  }
  if (!variables.size) return text;
  const forms = [...variables.keys()].sort((a, b) => b.length - a.length);
  const any = forms.map((form) => form.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&")).join("|");
  // Japanese has no spaces between words, so only Latin letters and the characters of an address continue a name.
  const letter = "[\\p{Script=Latin}\\d@/_=-]";
  const pattern = new RegExp(`(?<!${letter})(?:${any})(?!${letter})`, "gu");
  return text.replace(pattern, (form) => `{{ ${variables.get(form)} }}`);
}
