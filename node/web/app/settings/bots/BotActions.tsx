import { useNavigate } from "@tanstack/react-router";
import { ChartColumn, CircleUser, Copy, Ellipsis, Pause, Pencil, Play, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useCan } from "@/data";
import {
  changeResources,
  DeleteDialog,
  RenameDialog,
  type ResourceChange,
  refreshSettings,
  useAction,
  useCanWrite,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { Badge, IconButton, Menu, MenuItem, MenuTrigger } from "@/ui";
import { type BotEntry, deleteDraft, useBots } from "./queries";

const TONES = { live: "success", draft: "neutral", paused: "warning", idle: "warning" } as const;

export function StatusBadge({ entry: { status } }: { entry: BotEntry }) {
  return <Badge tone={TONES[status]}>{t(`bots.status.${status}`)}</Badge>;
}

/** Deletes a bot and its draft, and its flow or AI agent unless another bot uses that too. */
async function deleteBot({ name, bot, flow, sharedWith }: BotEntry) {
  const changes: ResourceChange[] = bot ? [{ kind: "bot", name, expected_version: bot.version }] : [];
  if (!sharedWith.length && flow) changes.push({ kind: "flow", name: flow.name });
  if (!sharedWith.length && bot?.resource.ai_agent) changes.push({ kind: "ai_agent", name: bot.resource.ai_agent });
  if (changes.length) await changeResources(changes);
  await deleteDraft(name);
  await refreshSettings();
}

function RenameBot({ entry: { name, label, type }, onClose }: { entry: BotEntry; onClose: () => void }) {
  const description = type === "ivr" ? undefined : t("bots.name.hint");
  return <RenameDialog kind="bot" others={useBots().data} value={label} {...{ name, description, onClose }} />;
}

/** The actions on a bot as a whole. `children` are additional menu items. */
export function BotMenu({ entry, children }: { entry: BotEntry; children?: ReactNode }) {
  const { name, label, bot, agent, type, status } = entry;
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const canReport = useCan("reports:read");
  const canEditProfile = useCan("members:write");
  const [, run] = useAction();
  const [isRenaming, setRenaming] = useState(false);
  const [isDeleting, setDeleting] = useState(false);
  if (!useCanWrite("bot")) return null;

  const isPaused = status === "paused";
  const resource = { ...bot?.resource, enabled: isPaused };
  const toggle = () =>
    run(() => changeResources([{ kind: "bot", name, resource, expected_version: bot?.version }]), {
      done: t(isPaused ? "bots.published" : "bots.paused", { name: label }),
    });
  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          <MenuItem icon={Pencil} onAction={() => setRenaming(true)}>
            {t("settings.rename")}
          </MenuItem>
          {bot && (
            <MenuItem icon={isPaused ? Play : Pause} onAction={toggle}>
              {t(isPaused ? "bots.resume" : "bots.pause")}
            </MenuItem>
          )}
          {agent && canReport && (
            <MenuItem icon={ChartColumn} href={`/reports/bots?agent=${agent}`}>
              {t("bots.report")}
            </MenuItem>
          )}
          {agent && canEditProfile && (
            <MenuItem icon={CircleUser} href={`/settings/people/${agent}`}>
              {t("bots.profile")}
            </MenuItem>
          )}
          {(type === "flow" || type === "ivr") && (
            <MenuItem icon={Copy} href={`${base}/new?${new URLSearchParams({ copy: name })}`}>
              {t("settings.duplicate")}
            </MenuItem>
          )}
          {children}
          <MenuItem icon={Trash2} isDanger onAction={() => setDeleting(true)}>
            {t("common.delete")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {isRenaming && <RenameBot entry={entry} onClose={() => setRenaming(false)} />}
      {isDeleting && (
        <DeleteDialog
          title={t("settings.delete", { name: label })}
          target={bot ? { kind: "bot", name } : entry.flow && { kind: "flow", name }}
          onDelete={() => deleteBot(entry).then(() => navigate({ href: base, ignoreBlocker: true }))}
          onClose={() => setDeleting(false)}
        >
          {t(type === "ivr" ? "ivr.delete.hint" : bot ? "bots.delete.hint" : "bots.delete.draft")}
        </DeleteDialog>
      )}
    </>
  );
}
