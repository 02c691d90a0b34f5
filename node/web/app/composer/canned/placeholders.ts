const CUSTOMER = /\{\{ *customer *\}\}/.source;

/**
 * Fills the `{{ customer }}` and `{{ agent }}` placeholders of a canned response.
 * If the customer's name is unknown, the text is reworded to do without it.
 */
export function fillPlaceholders(template: string, names: { customer?: string; agent: string }): string {
  const text = names.customer
    ? template
    : template
        .replace(new RegExp(`${CUSTOMER} ?(様|さま|さん)`, "g"), "お客様")
        .replace(new RegExp(`\\b(Dear) ${CUSTOMER}`, "gi"), "$1 customer")
        .replace(new RegExp(`^${CUSTOMER}[,、]? *(.?)`, "gm"), (_, first: string) => first.toUpperCase())
        .replace(new RegExp(`[,、]? ?${CUSTOMER}`, "g"), "");
  return text.replace(/\{\{ *(customer|agent) *\}\}/g, (_, name: "customer" | "agent") => names[name] ?? "");
}
