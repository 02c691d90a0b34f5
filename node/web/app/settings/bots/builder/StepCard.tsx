import { Handle, type Node, type NodeProps, Position, useUpdateNodeInternals } from "@xyflow/react";
import { CircleAlert, Play, TriangleAlert } from "lucide-react";
import { memo, useEffect } from "react";
import { shallow } from "zustand/shallow";
import { sequence } from "@/conversation/transcript/Markdown";
import { useNames } from "@/data";
import { t } from "@/i18n";
import { channelLabel } from "@/ui";
import { kindIcon, outputLabel, stepSummary, stepTitle } from "../flow/labels";
import type { Link } from "../flow/layout";
import { kindOf, type Step } from "../flow/model";
import { routeLabel } from "../ivr/routes";
import { ToneIcon } from "../ToneIcon";
import styles from "./Canvas.module.css";
import { OutputButton } from "./OutputButton";
import { useEditorSlice, useIsVoice } from "./store";

/** The start has no `step`. */
export type StepNode = Node<{ step?: Step; links: Link[]; problem?: string; isWarning?: boolean }, "step">;

function markVariables(text: string) {
  const mark = (part: string, index: number) =>
    index % 2 ? <span className={styles.variable}>{part.trim()}</span> : part;
  return sequence(text.split(/\{\{(.+?)\}\}/).map(mark));
}

function StartSummary() {
  const { queues = [], channels = [] } = useEditorSlice(({ draft }) => draft.bot);
  const { queueName } = useNames();
  const routes = useEditorSlice(({ draft }) => draft.routes);
  if (routes) return t("ivr.start.summary", { count: routes.length, numbers: routes.map(routeLabel).join(", ") });
  if (!queues.length) return t("bots.start.assigned");
  return t("bots.start.summary", {
    queues: queues.map((queue) => queueName(queue)).join(", "),
    channels: channels.map(channelLabel).join(", ") || t("bots.channels.all"),
  });
}

function Destination({ handoff: { agent, queue } }: { handoff: NonNullable<Step["handoff"]> }) {
  const { agentName, queueName } = useNames();
  const name = agent ? agentName(agent) : queue && queueName(queue);
  return name && <span className={styles.chip}>{name}</span>;
}

function Card({ id, data: { step, links, problem, isWarning }, isConnectable }: NodeProps<StepNode>) {
  const language = useEditorSlice((editor) => editor.language);
  const voice = useIsVoice();
  const updateInternals = useUpdateNodeInternals();
  const pointers = links.map(({ pointer }) => pointer).join();
  // React Flow measures the handles only when it is told that they changed.
  useEffect(() => {
    if (pointers) updateInternals(id);
  }, [id, pointers, updateInternals]);

  const { icon, tone } = step ? kindIcon(kindOf(step), voice) : ({ icon: Play, tone: "neutral" } as const);
  const destination = step?.handoff ?? step?.check_queue ?? step?.callback ?? step?.voicemail;
  const ProblemIcon = isWarning ? TriangleAlert : CircleAlert;
  return (
    <div data-problem={problem && (isWarning ? "warning" : "error")} className={styles.card}>
      {step && <Handle type="target" position={Position.Top} isConnectableStart={false} className={styles.input} />}
      <div className={styles.title}>
        <ToneIcon icon={icon} tone={tone}>
          <span className="truncate">{step ? stepTitle(step, voice) : t("bots.start")}</span>
        </ToneIcon>
        {step?.ask && (
          <span className={styles.chip}>
            {voice && step.input?.sensitive ? t("ivr.sensitive.short") : step.ask.save_to}
          </span>
        )}
        {destination && <Destination handoff={destination} />}
        {problem && (
          <span
            role="img"
            aria-label={problem}
            title={problem}
            data-tone={isWarning ? "warning" : "danger"}
            className={styles.problem}
          >
            <ProblemIcon />
          </span>
        )}
      </div>
      <p dir="auto" className={styles.summary}>
        {step ? markVariables(stepSummary(step, language, voice)) : <StartSummary />}
      </p>
      <div className={styles.outputs}>
        {links.map((link) => {
          const label = outputLabel(step ?? { name: id }, link, language);
          return (
            <div key={link.pointer} className={styles.output}>
              {link.role !== "next" && (
                <span title={label} className={styles.label}>
                  {label}
                </span>
              )}
              <Handle
                id={link.pointer}
                type="source"
                position={Position.Bottom}
                isConnectable={isConnectable}
                className={styles.handle}
              />
              <OutputButton step={id} link={link} label={label} />
            </div>
          );
        })}
      </div>
    </div>
  );
}

export const StepCard = memo(Card, (before, after) => shallow(before.data, after.data));
