import type { Schemas } from "@kaiwa/sdk";
import { RICH } from "@/data/body";
import { contains } from "@/ui/match";

export type Template = Schemas["MessageTemplate"];
export type FilledTemplate = Schemas["FilledTemplate"];
type Values = FilledTemplate["values"];

export const isSendable = ({ status, unsupported }: Template) => status === "approved" && !unsupported;

export const findTemplate = (templates: Template[], filled?: FilledTemplate | null) =>
  templates.find(({ name, language }) => name === filled?.name && language === filled.language);

/** Returns the templates that match a search, with those that can be sent first. */
export function searchTemplates(templates: Template[], search: string, language?: string): Template[] {
  const words = search.split(/[\s_]+/);
  return templates
    .filter((template) => {
      const text = [template.name, template.header, template.body].join(" ");
      return (!language || template.language === language) && words.every((word) => contains(text, word));
    })
    .sort((a, b) => Number(isSendable(b)) - Number(isSendable(a)) || a.name.localeCompare(b.name));
}

/** Splits a section of a template into its fixed text and its parameters. One without a value keeps its placeholder. */
export function fillSection(template: Template, section: "header" | "body", values: Values = {}) {
  return (template[section] ?? "").split(/\{\{([^{}]*)\}\}/).map((run, index) => {
    if (index % 2 === 0) return { text: run, state: "fixed" as const };
    const value = values[`${section}.${run.trim()}`]?.trim();
    return value ? { text: value, state: "filled" as const } : { text: `{{${run}}}`, state: "missing" as const };
  });
}

/** Returns the text that the customer will read. */
export function renderText(template: Template, values: Values): string {
  const [header, body] = (["header", "body"] as const).map((section) =>
    fillSection(template, section, values)
      .map(({ text }) => text)
      .join(""),
  );
  return [header, body, template.footer].filter(Boolean).join("\n\n");
}

/** Returns the body of the message that sends a template. */
export function bodyOf(template: Template, filled: FilledTemplate): Schemas["Text"] {
  const values = Object.fromEntries(template.parameters.map(({ key }) => [key, filled.values?.[key]?.trim() ?? ""]));
  const rich = { text: renderText(template, values), template: { ...filled, values } };
  return { media_type: RICH, text: JSON.stringify(rich) };
}

/** Returns why the service would refuse a value. A variable such as `{{ name }}` is checked only once it is filled in. */
export function valueProblem(key: string, input: string, allowsVariables = false) {
  const value = input.trim();
  if (!value) return "required";
  if (!key.startsWith("media.")) return /[\t\n]| {5}/.test(value) ? "spaces" : undefined;
  const isUrl = value.startsWith("https://") && URL.canParse(value);
  return isUrl || (allowsVariables && value.includes("{{")) ? undefined : "url";
}
