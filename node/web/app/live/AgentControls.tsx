import { ChevronDown, Plane } from "lucide-react";
import { useState } from "react";
import { absenceLabel } from "@/agent/outOfOffice";
import { awayStatuses, STATUS_DOTS, type Status, statusId, statusName, statusOf } from "@/agent/status";
import { OutOfOfficeDialog } from "@/conversation/dialogs/OutOfOfficeDialog";
import { attempt } from "@/conversation/operations";
import { AssigneePicker } from "@/conversation/pickers";
import { api, errorMessage, refreshLists, unwrap, useDirectory, useNames } from "@/data";
import { t } from "@/i18n";
import {
  Button,
  ConfirmDialog,
  Menu,
  MenuItem,
  MenuSection,
  MenuSeparator,
  MenuTrigger,
  PresenceDot,
  toast,
} from "@/ui";
import type { Agent } from "./model";

/** The buttons with which a supervisor sets an agent's status and reassigns their conversations. */
export function AgentControls({ agent: { id, name, presence } }: { agent: Agent }) {
  const custom = useDirectory().data?.statuses;
  const { agentName, member } = useNames();
  const [isEditingAbsence, setEditingAbsence] = useState(false);
  const [isSigningOut, setSigningOut] = useState(false);
  // `null` returns the conversations to their queues.
  const [assignee, setAssignee] = useState<string | null>();
  const params = { path: { agent: id } };
  const statuses: Status[] = [
    { state: "available" },
    ...awayStatuses(custom),
    { state: "draining" },
    { state: "offline" },
  ];

  async function choose(status: Status) {
    if (status.state === "offline") return setSigningOut(true);
    await unwrap(api.PUT("/v1/agents/{agent}/presence", { params, body: { presence: status } }));
    toast.success(t("live.control.statusSet", { name, status: statusName(status) }));
  }
  async function signOut() {
    await unwrap(api.POST("/v1/agents/{agent}/sign-out", { params, body: {} }));
    toast.success(t("live.control.signedOut", { name }));
  }
  async function reassign() {
    const { results } = await unwrap(api.POST("/v1/agents/{agent}/reassign", { params, body: { assignee } }));
    refreshLists();
    const errors = results.flatMap(({ error }) => error ?? []);
    const done = t("live.control.reassigned", { count: results.length - errors.length });
    if (!errors.length) return toast.success(done);
    toast.error(t("agent.notReassigned", { count: errors.length, total: results.length, name }), {
      description: [...new Set(errors.map(errorMessage))].join(" "),
    });
  }

  return (
    <>
      <MenuTrigger>
        <Button size="sm" iconEnd={ChevronDown}>
          {t("live.control.status")}
        </Button>
        <Menu>
          {presence !== "offline" && (
            <>
              <MenuSection selectionMode="single" selectedKeys={[statusId(statusOf(presence))]}>
                {statuses.map((status) => (
                  <MenuItem
                    key={statusId(status)}
                    id={statusId(status)}
                    leading={<PresenceDot presence={STATUS_DOTS[status.state]} />}
                    onAction={() => attempt(() => choose(status))}
                  >
                    {statusName(status)}
                  </MenuItem>
                ))}
              </MenuSection>
              <MenuSeparator />
            </>
          )}
          <MenuItem icon={Plane} description={t("agent.absence.hint")} onAction={() => setEditingAbsence(true)}>
            {absenceLabel(member(id)) ?? t("agent.absence")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {isEditingAbsence && <OutOfOfficeDialog agent={id} onClose={() => setEditingAbsence(false)} />}
      <AssigneePicker value={id} onChange={setAssignee}>
        <Button size="sm" iconEnd={ChevronDown}>
          {t("live.control.reassign")}
        </Button>
      </AssigneePicker>
      <ConfirmDialog
        title={t("live.control.signOut.title", { name })}
        confirmLabel={t("live.control.signOut")}
        isOpen={isSigningOut}
        onOpenChange={setSigningOut}
        onConfirm={signOut}
      >
        {t("live.control.signOut.body", { name })}
      </ConfirmDialog>
      {assignee !== undefined && (
        <ConfirmDialog
          title={
            assignee
              ? t("live.control.reassign.toAgent", { name, assignee: agentName(assignee) })
              : t("live.control.reassign.toQueues", { name })
          }
          confirmLabel={t("live.control.reassign.confirm")}
          isOpen
          onOpenChange={() => setAssignee(undefined)}
          onConfirm={reassign}
        >
          {t("live.control.reassign.body", { name })}
        </ConfirmDialog>
      )}
    </>
  );
}
