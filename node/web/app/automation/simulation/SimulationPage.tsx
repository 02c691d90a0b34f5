import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Play } from "lucide-react";
import { useState } from "react";
import { errorMessage } from "@/data";
import { Actions, FieldRow, fieldProblems, Hint, isEqual } from "@/forms";
import { t } from "@/i18n";
import { today } from "@/settings/hours/schedule";
import { PolicyPage, usePolicyDraft } from "@/settings/policy";
import { MessageHint } from "@/settings/policy/Comparison";
import { fetchPolicyVersions, simulate, VERSIONS_KEY } from "@/settings/policy/queries";
import { requireComplete } from "@/settings/policy/review";
import { Banner, Button, Card, formatDateTime, Select, TextField } from "@/ui";
import { Results } from "./Results";
import { WhatIf } from "./WhatIf";

/** The first and last day of each period, relative to today. */
const PERIODS = { today: [0, 0], yesterday: [-1, -1], week: [-6, 0], month: [-29, 0], custom: [0, 0] } as const;
type Period = keyof typeof PERIODS;
const RANGE_MAX_MS = 32 * 86_400_000;

function midnight(date: string, daysLater: number): number {
  const time = new Date(`${date}T00:00`);
  return time.setDate(time.getDate() + daysLater);
}

export function SimulationPage() {
  const { policy, isDirty } = usePolicyDraft({ isSandbox: true });
  const { data: versions = [] } = useQuery({ queryKey: VERSIONS_KEY, queryFn: fetchPolicyVersions });
  const [period, setPeriod] = useState<Period>("week");
  const [from, setFrom] = useState(today);
  const [to, setTo] = useState(today);
  const [sides, setSides] = useState(["current", "draft"]);
  const isCustom = period === "custom";
  const request = {
    from_ms: midnight(isCustom ? from : today(), PERIODS[period][0]),
    until_ms: midnight(isCustom ? to : today(), PERIODS[period][1] + 1),
    policies: sides.map(
      (id): Schemas["ReplayPolicy"] => ({ current: {}, draft: { policy } })[id] ?? { version: Number(id) },
    ),
  };
  const isValidRange =
    request.from_ms < Math.min(request.until_ms, Date.now()) && request.until_ms - request.from_ms <= RANGE_MAX_MS;
  const run = useMutation({
    async mutationFn(body: typeof request) {
      if (sides.includes("draft")) requireComplete(policy);
      return simulate({ ...body, until_ms: Math.min(body.until_ms, Date.now()) });
    },
  });
  const isCurrent = isEqual(run.variables, request);
  const isUnchanged = new Set(sides.map((id) => (id === "draft" && !isDirty ? "current" : id))).size === 1;
  const policies = [
    { id: "current", label: t("policy.simulation.current") },
    { id: "draft", label: t("policy.simulation.draft") },
    ...versions.slice(1).map(({ version, at_ms, note }) => ({
      id: String(version),
      label: t("policy.version", { version }),
      description: [formatDateTime(at_ms), note].filter(Boolean).join(" · "),
    })),
  ];
  return (
    <PolicyPage>
      <WhatIf />
      <Card>
        <FieldRow>
          <Select
            label={t("policy.simulation.period")}
            items={(Object.keys(PERIODS) as Period[]).map((id) => ({ id, label: t(`policy.period.${id}`) }))}
            value={period}
            onChange={setPeriod}
          />
          {(["first", "second"] as const).map((side, index) => (
            <Select
              key={side}
              label={t(`policy.simulation.${side}`)}
              items={policies}
              value={sides[index]}
              onChange={(id) => setSides(sides.with(index, id))}
            />
          ))}
        </FieldRow>
        {isCustom && (
          <FieldRow>
            <TextField type="date" label={t("policy.simulation.from")} value={from} onChange={setFrom} />
            <TextField
              type="date"
              label={t("policy.simulation.to")}
              errorMessage={isValidRange ? undefined : t("policy.error.range")}
              value={to}
              onChange={setTo}
            />
          </FieldRow>
        )}
        <Actions>
          <Button
            variant="primary"
            icon={Play}
            isDisabled={!isValidRange}
            isPending={run.isPending}
            onPress={() => run.mutate(request)}
          >
            {t("policy.simulation.run")}
          </Button>
          {isUnchanged && <Hint>{t("policy.simulation.unchanged")}</Hint>}
        </Actions>
        <MessageHint policy={policy} />
      </Card>
      {isCurrent && run.error && (
        <Banner tone="danger">{fieldProblems(run.error)[0]?.detail ?? errorMessage(run.error)}</Banner>
      )}
      {isCurrent && run.data && <Results result={run.data} />}
    </PolicyPage>
  );
}
