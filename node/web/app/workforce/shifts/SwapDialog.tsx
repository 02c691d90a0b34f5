import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, unwrap, useNames } from "@/data";
import { ChoiceField, Loaded } from "@/forms";
import { t } from "@/i18n";
import { Banner, Radio, RadioGroup, TextField } from "@/ui";
import { FormDialog } from "./FormDialog";
import { formatShift } from "./format";
import type { Shift } from "./queries";

export function SwapDialog({ shift, zone, onClose }: { shift: Shift; zone: string; onClose: () => void }) {
  const { agentName } = useNames();
  const [colleague, setColleague] = useState("");
  const [choice, setChoice] = useState("0");
  const [note, setNote] = useState("");
  const query = { shift_start_ms: shift.start_ms };
  const options = useQuery({
    queryKey: ["swap-options", query],
    queryFn: () => unwrap(api.GET("/v1/workforce/me/swap-options", { params: { query } })),
    gcTime: 0,
  });
  const byColleague = Map.groupBy(options.data ?? [], (option) => option.colleague);
  const colleagues = [...byColleague.keys()].map((id) => ({ id, label: agentName(id) }));
  const offers = byColleague.get(colleague) ?? [];
  const chosen = offers[Number(choice)];
  const body = { ...query, colleague, colleague_shift_start_ms: chosen?.colleague_shift?.start_ms, note };
  function chooseColleague(id = "") {
    setColleague(id);
    setChoice("0");
  }
  return (
    <FormDialog
      title={t("shifts.swap.title")}
      description={formatShift(shift, zone)}
      submitLabel={t("shifts.send")}
      done={t("shifts.sent")}
      isDisabled={!chosen}
      submit={() => unwrap(api.POST("/v1/workforce/me/swaps", { body }))}
      onClose={onClose}
    >
      <Loaded query={options}>
        {({ length }) =>
          length ? (
            <ChoiceField
              label={t("shifts.swap.colleague")}
              description={t("shifts.swap.hint")}
              items={colleagues.sort((a, b) => a.label.localeCompare(b.label))}
              value={colleague || undefined}
              onChange={chooseColleague}
            />
          ) : (
            <Banner>{t("shifts.swap.none")}</Banner>
          )
        }
      </Loaded>
      {chosen && (
        <>
          <RadioGroup label={t("shifts.swap.inReturn")} value={choice} onChange={setChoice}>
            {offers.map(({ colleague_shift: other }, index) => (
              <Radio key={other?.start_ms ?? 0} value={String(index)}>
                {other ? formatShift(other, zone) : t("shifts.swap.giveAway")}
              </Radio>
            ))}
          </RadioGroup>
          <TextField multiline rows={2} maxLength={500} label={t("shifts.note")} value={note} onChange={setNote} />
        </>
      )}
    </FormDialog>
  );
}
