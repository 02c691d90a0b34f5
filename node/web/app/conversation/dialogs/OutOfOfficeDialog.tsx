import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { absenceOf } from "@/agent/outOfOffice";
import { api, errorMessage, keys, refresh, refreshLists, unwrap, useNames, useSession } from "@/data";
import { t } from "@/i18n";
import { Button, Checkbox, TextField, toast } from "@/ui";
import { attempt } from "../operations";
import { localTime } from "../pickers";
import { FormDialog } from "./FormDialog";

/** Returns the start of a day in the browser's time zone. A date without a time would be read as UTC. */
const startOf = (day: string) => Date.parse(`${day}T00:00`);

/** Turns out of office on or off, for the user or for a teammate. */
export function OutOfOfficeDialog({ agent, onClose }: { agent: string; onClose: () => void }) {
  const isOwn = useSession().agent === agent;
  const { member, agentName } = useNames();
  // The directory changes while the request is still handing over conversations.
  const [absence] = useState(() => absenceOf(member(agent)));
  const [day, setDay] = useState(absence?.until_ms ? localTime(absence.until_ms).slice(0, 10) : "");
  const [handsOver, setHandsOver] = useState(false);
  const name = agentName(agent);

  async function save(body: Schemas["OutOfOfficeRequest"]) {
    const { results } = await unwrap(
      isOwn
        ? api.PUT("/v1/me/out-of-office", { body })
        : api.PUT("/v1/agents/{agent}/out-of-office", { params: { path: { agent } }, body }),
    );
    refresh({ queryKey: keys.directory });
    refreshLists();
    const errors = results.flatMap(({ error }) => error ?? []);
    if (errors.length)
      toast.error(t("agent.notReassigned", { count: errors.length, total: results.length, name }), {
        description: [...new Set(errors.map(errorMessage))].join(" "),
      });
    else toast.success(t(body.enabled ? "agent.absence.isOn" : "agent.absence.isOff"));
  }

  return (
    <FormDialog
      title={isOwn ? t("agent.absence") : t("agent.absence.of", { name })}
      description={isOwn ? t("agent.absence.own") : t("agent.absence.other", { name })}
      submitLabel={t(absence ? "common.save" : "agent.absence.turnOn")}
      onSubmit={() => save({ enabled: true, until_ms: day ? startOf(day) : undefined, hand_over: handsOver })}
      onClose={onClose}
    >
      <TextField
        type="date"
        label={t("agent.absence.back")}
        description={t("agent.absence.back.hint")}
        value={day}
        onChange={setDay}
        validate={(text) => (!text || startOf(text) > Date.now() ? null : t("agent.absence.back.invalid"))}
      />
      <Checkbox isSelected={handsOver} onChange={setHandsOver} description={t("agent.absence.handOver.hint")}>
        {t("agent.absence.handOver")}
      </Checkbox>
      {absence && (
        <Button onPress={() => attempt(() => save({ enabled: false, hand_over: false }).then(onClose))}>
          {t("agent.absence.turnOff")}
        </Button>
      )}
    </FormDialog>
  );
}
