import { ApiError } from "@kaiwa/sdk";
import type { Settings } from "../context";
import { restoreChoice } from "../i18n";
import { installApi } from "./api";
import { followLanguage, Widget } from "./widget";

/** Shows the widget that the script's `data-` attributes name. Throws an `ApiError` if `response` has no settings. */
export async function start(origin: string, { widget: id = "", language }: DOMStringMap, response: Response) {
  if (!response.ok) throw await ApiError.from(response);
  const settings: Settings = await response.json();
  restoreChoice(`kaiwa:${id}`, settings.widget.languages);
  await followLanguage(language, settings);
  // An element that precedes the body would also precede it in the tab order.
  if (!document.body) await new Promise((resolve) => addEventListener("DOMContentLoaded", resolve));
  const widget = new Widget(origin, id, settings, language);
  installApi(widget);
  widget.resume();
}
