/** Converts between a URL with `{{ name }}` placeholders and the CEL expression that is stored. */

export function toExpression(template: string): string {
  // The placeholders have the odd indexes.
  const parts = template.split(/\{\{\s*([A-Za-z_]\w*)\s*\}\}/);
  const terms = parts.map((part, index) =>
    index % 2 ? `string(arguments.${part})` : `'${part.replace(/['\\]/g, "\\$&")}'`,
  );
  return terms.filter((term) => term !== "''").join(" + ");
}

/** Returns `undefined` for an expression that `toExpression` did not write. */
export function toTemplate(expression: string): string | undefined {
  const terms = [...expression.matchAll(/'((?:[^'\\]|\\.)*)'|arguments\.(\w+)/g)];
  const template = terms.map(([, text, name]) => text?.replace(/\\(.)/g, "$1") ?? `{{ ${name} }}`).join("");
  return toExpression(template) === expression ? template : undefined;
}
