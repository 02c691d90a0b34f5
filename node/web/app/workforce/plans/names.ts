import { t } from "@/i18n";

/** Returns the name of a contract or a shift template. The server names its two defaults in English. */
export function planName(name = ""): string {
  if (name === "Full time") return t("planning.contract.builtIn");
  return name === "Day" ? t("planning.template.builtIn") : name;
}

/** The choices of a list of contracts or shift templates. */
export const planChoices = (items: { name: string }[]) =>
  items.map(({ name }) => ({ id: name, label: planName(name) }));
