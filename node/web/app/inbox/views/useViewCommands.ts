import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { useOpenView } from "../location";
import { viewIcon } from "./icons";
import { type View, viewName } from "./queries";

const SHORTCUTS: Record<string, string> = {
  mine: "g m",
  unassigned: "g u",
  mentions: "g n",
  following: "g f",
  snoozed: "g z",
  all: "g l",
  resolved: "g r",
};

/** Registers a command that opens each view. */
export function useViewCommands(views: View[] = []): void {
  const openView = useOpenView();
  useCommands(
    views.map((view) => ({
      id: `view.${view.id}`,
      label: t("inbox.command.view", { name: viewName(view) }),
      group: t("inbox.views.title"),
      icon: viewIcon(view),
      shortcut: SHORTCUTS[view.id],
      run: () => openView(view.id),
    })),
  );
}
