import { authorOf } from "../chat/authors";
import { h } from "../dom";
import { locale } from "../i18n";
import type { Messenger } from "../messenger";
import { authorView } from "./avatar";

/** The faces and names of the widget's team. Returns `undefined` if it has none. */
export function teamView(messenger: Messenger): HTMLElement | undefined {
  const team = messenger.settings?.team ?? [];
  if (!team.length) return undefined;
  const faces = team.map((profile) => {
    const { avatar, show } = authorView(messenger);
    show(authorOf(profile));
    return avatar;
  });
  const names = new Intl.ListFormat(locale).format(team.flatMap(({ name }) => name ?? []));
  return h("div", { className: "team" }, h("div", { className: "faces" }, ...faces), h("p", {}, names));
}
