import type { Schemas } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { Eye, EyeOff, Pencil, Trash2 } from "lucide-react";
import { useState } from "react";
import { api, unwrap, useCan, useNames, useSession } from "@/data";
import { Actions, Loaded, useAction } from "@/forms";
import { locale, t } from "@/i18n";
import { Badge, Banner, Button, IconButton } from "@/ui";
import { Comparison } from "./Comparison";
import { type Draft, EvaluationForm } from "./EvaluationForm";
import { useListLocation } from "./lists";
import { Answers, ScoreHeader } from "./Questions";
import { about, cacheCalibration, useCalibration } from "./queries";
import { SplitScreen } from "./SplitScreen";

type Calibration = Schemas["Calibration"];

const awaited = ({ participants }: Calibration) =>
  participants.filter((one) => !one.submitted_at_ms).map((one) => one.reviewer);
const countAnswered = (calibration: Calibration) => calibration.participants.length - awaited(calibration).length;

export function CalibrationStatus({ calibration }: { calibration: Calibration }) {
  const me = useSession().agent;
  if (calibration.result) return <Badge>{t("quality.calibration.closed")}</Badge>;
  if (awaited(calibration).includes(me)) return <Badge tone="warning">{t("quality.calibration.yourTurn")}</Badge>;
  return (
    <Badge tone="info">
      {t("quality.calibration.progress", { count: countAnswered(calibration), total: calibration.participants.length })}
    </Badge>
  );
}

function BlindScoring({ calibration, scorecard }: Schemas["CalibrationDetails"]) {
  const me = useSession().agent;
  const { agentName } = useNames();
  const [isEditing, setEditing] = useState(false);
  const own = calibration.participants.find(({ reviewer }) => reviewer === me);
  const names = new Intl.ListFormat(locale).format(awaited(calibration).map(agentName));
  const notice = <Banner icon={EyeOff}>{t("quality.calibration.blind", { names })}</Banner>;
  async function submit(body: Draft) {
    const options = { ...about(calibration.conversation.id), body };
    await cacheCalibration(await unwrap(api.PUT("/v1/quality/calibrations/{conversation}/answers", options)));
    setEditing(false);
  }
  if (own && (isEditing || !own.evaluation)) {
    return (
      <EvaluationForm
        scorecard={scorecard}
        initial={own.evaluation}
        commentLabel={t("quality.comment")}
        commentHint={t("quality.calibration.comment")}
        submitLabel={t("quality.calibration.submit")}
        onSubmit={submit}
        onDiscard={() => setEditing(false)}
      >
        {() => notice}
      </EvaluationForm>
    );
  }
  return (
    <>
      <ScoreHeader scorecard={scorecard} score={own?.evaluation?.score} />
      {notice}
      {own?.evaluation && (
        <>
          <Actions>
            <Button icon={Pencil} onPress={() => setEditing(true)}>
              {t("common.edit")}
            </Button>
          </Actions>
          <Answers questions={scorecard.questions} evaluation={own.evaluation} />
        </>
      )}
    </>
  );
}

function ManagerActions({ calibration }: { calibration: Calibration }) {
  const [dialog, run] = useAction();
  const { listPath } = useListLocation();
  const navigate = useNavigate();
  const options = about(calibration.conversation.id);
  function confirm(action: "delete" | "close", change: () => Promise<unknown>) {
    const title = t(`quality.calibration.${action}`);
    return run(change, { question: { title, body: t(`quality.calibration.${action}.hint`), confirmLabel: title } });
  }
  const close = () =>
    unwrap(api.POST("/v1/quality/calibrations/{conversation}/close", { ...options, body: {} })).then(cacheCalibration);
  async function remove() {
    await unwrap(api.DELETE("/v1/quality/calibrations/{conversation}", options));
    await navigate({ href: listPath, ignoreBlocker: true });
  }
  return (
    <>
      <IconButton icon={Trash2} label={t("quality.calibration.delete")} onPress={() => confirm("delete", remove)} />
      {!calibration.result && countAnswered(calibration) >= 2 && (
        <Button icon={Eye} onPress={() => confirm("close", close)}>
          {t("quality.calibration.close")}
        </Button>
      )}
      {dialog}
    </>
  );
}

export function CalibrationScreen({ id }: { id: string }) {
  const query = useCalibration(id);
  const canManage = useCan("quality:manage");
  const calibration = query.data?.calibration;
  return (
    <SplitScreen
      id={id}
      title={
        calibration
          ? t("quality.calibration.title", { number: String(calibration.conversation.number) })
          : t("quality.page.calibrations")
      }
      status={calibration && <CalibrationStatus calibration={calibration} />}
      actions={calibration && canManage && <ManagerActions calibration={calibration} />}
      isWide={Boolean(calibration?.result)}
    >
      <Loaded query={query}>
        {(details) =>
          calibration?.result ? <Comparison {...details} result={calibration.result} /> : <BlindScoring {...details} />
        }
      </Loaded>
    </SplitScreen>
  );
}
