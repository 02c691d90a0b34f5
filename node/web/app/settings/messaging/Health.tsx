import type { Schemas } from "@kaiwa/sdk";
import { Link } from "@tanstack/react-router";
import { CircleAlert, CircleCheck, Clock, Pause, TriangleAlert } from "lucide-react";
import type { ReactNode } from "react";
import { attempt } from "@/conversation/operations";
import { useCanWrite } from "@/forms";
import { isMessageKey, serverSentence, t } from "@/i18n";
import { Badge, Banner, Button, channelLabel, formatDateTime, LinkButton } from "@/ui";
import styles from "../email/Mailboxes.module.css";
import { type Account, dismissProblems } from "./queries";

/** Returns whether a problem stops the account. The others expire after a day. */
const isFailure = ({ code }: Schemas["ChannelProblem"]) =>
  ["account_error", "connection_failed", "misconfigured"].includes(code);

/** An account counts as working only once it has received something. */
export function HealthBadge({ account: { health, warnings, paused } }: { account: Account }) {
  const { problems = [], last_received_ms } = health;
  const [tone, icon, label] = problems.some(isFailure)
    ? (["danger", CircleAlert, "messaging.state.failing"] as const)
    : paused
      ? (["neutral", Pause, "resources.delivery.paused"] as const)
      : problems.length || warnings.length
        ? (["warning", TriangleAlert, "mailboxes.state.warning"] as const)
        : last_received_ms
          ? (["success", CircleCheck, "mailboxes.state.working"] as const)
          : (["neutral", Clock, "mailboxes.state.idle"] as const);
  return (
    <Badge tone={tone} icon={icon}>
      {t(label)}
    </Badge>
  );
}

function Problem({ problem, action }: { problem: Schemas["ChannelProblem"]; action: ReactNode }) {
  const key = `messaging.problem.${problem.code}`;
  return (
    <Banner
      action={action}
      tone={isFailure(problem) ? "danger" : "warning"}
      title={t(isMessageKey(key) ? key : "mailboxes.state.warning")}
    >
      <p>{serverSentence(problem.detail)}</p>
      <p className={styles.reason}>{t("mailboxes.failure.since", { time: formatDateTime(problem.since_ms) })}</p>
      {problem.conversation && (
        <Link to="/conversations/$number" params={{ number: problem.conversation }}>
          {t("messaging.problem.example")}
        </Link>
      )}
    </Banner>
  );
}

/** Everything that keeps an account's messages from reaching an agent or a customer. */
export function Problems({ account: { name, channel, health, warnings, paused } }: { account: Account }) {
  const problems = [...(health.problems ?? [])].sort((a, b) => Number(isFailure(b)) - Number(isFailure(a)));
  // The server dismisses all of them at once.
  const dismissible = problems.filter(({ code }) => code !== "misconfigured");
  const dismiss = useCanWrite("channel") && (
    <Button size="sm" onPress={() => attempt(() => dismissProblems(name))}>
      {t("messaging.problem.dismiss", { count: dismissible.length })}
    </Button>
  );
  const agentsLink = (
    <LinkButton size="sm" href="/settings/people">
      {t("mailboxes.noAgents.fix")}
    </LinkButton>
  );
  return (
    <>
      {problems.map((problem) => (
        <Problem key={problem.code} problem={problem} action={problem === dismissible[0] && dismiss} />
      ))}
      {paused && (
        <Banner tone="neutral" icon={Pause}>
          {t("messaging.paused")}
        </Banner>
      )}
      {warnings.map(({ code, message }) =>
        code === "channel_without_agents" ? (
          <Banner key={message} tone="warning" action={agentsLink}>
            {t("messaging.noAgents", { channel: channelLabel(channel) })}
          </Banner>
        ) : (
          <Banner key={message} tone="warning">
            {serverSentence(message)}
          </Banner>
        ),
      )}
    </>
  );
}
