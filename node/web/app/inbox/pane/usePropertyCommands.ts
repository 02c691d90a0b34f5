import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { Flag, TagIcon, UserRound, UsersRound } from "lucide-react";
import { accessTo } from "@/conversation/access";
import { attempt, updateWithUndo } from "@/conversation/operations";
import { displayName, useDirectory, usePresence, useResources, useSession } from "@/data";
import { t } from "@/i18n";
import { type Command, useCommandMenuOpen, useCommands } from "@/navigation/commands";
import { PRIORITIES, priorityLabel } from "@/ui";

const ICONS = {
  assign: UserRound,
  unassign: UserRound,
  priority: Flag,
  team: UsersRound,
  tag: TagIcon,
  untag: TagIcon,
};

/** Adds a command for each assignee, priority, team and tag. They also work while the side panel is closed. */
export function usePropertyCommands(current: Conversation, isActive: boolean): void {
  const { agents = [], teams = [] } = useDirectory().data ?? {};
  const allTags = useResources("tag").data ?? [];
  const { canUpdate } = accessTo(current, useSession());
  const { assignee, live, tags = [] } = current;
  const presenceOf = usePresence(useCommandMenuOpen() && isActive && canUpdate && Boolean(live));
  const command = (kind: keyof typeof ICONS, name: string, update: ConversationUpdate): Command => ({
    id: `conversation.${kind}.${update.assignee ?? name}`,
    label: t(`conversation.command.${kind}`, { name }),
    group: t("conversation.title"),
    icon: ICONS[kind],
    searchOnly: true,
    run: () => attempt(() => updateWithUndo(current, update)),
  });
  useCommands(
    [
      ...agents
        .filter(({ agent, disabled }) => !disabled && agent !== assignee && !(live && presenceOf(agent) === "offline"))
        .map(({ agent, name, bot }) =>
          command("assign", bot ? t("conversation.botName", { name }) : name, {
            assignee: agent,
            if_unassigned: !assignee,
          }),
        ),
      ...(assignee
        ? [{ ...command("unassign", "", { assignee: null }), keywords: t("conversation.keywords.unassign") }]
        : []),
      ...PRIORITIES.map((priority) => command("priority", priorityLabel(priority), { priority })),
      ...teams.map(({ name }) => command("team", name, { team: name })),
      ...allTags
        .filter(({ name, resource }) => !resource.archived && !tags.includes(name))
        .map(({ name }) => command("tag", displayName("tag", name), { add_tags: [name] })),
      ...tags.map((name) => command("untag", displayName("tag", name), { remove_tags: [name] })),
    ],
    isActive && canUpdate,
  );
}
