import { statusName, statusOf } from "@/agent/status";
import { displayName } from "@/data";
import { t } from "@/i18n";
import { Avatar, Badge } from "@/ui";
import styles from "./People.module.css";
import { isBot, type Person, useWithPresence } from "./queries";

export const personName = ({ settings }: Person) =>
  isBot(settings) ? displayName("bot", settings.name) : settings.name;

export function PersonLabel({ person }: { person: Person }) {
  const { settings, account } = person;
  const name = personName(person);
  return (
    <span className={styles.person}>
      <Avatar name={name} size="md" kind={isBot(settings) ? "bot" : "person"} />
      <span>
        {name} {account.email && <small>{account.email}</small>}
      </span>
    </span>
  );
}

/** Returns the state of a person's account if it needs attention, and otherwise their presence. */
export function personStatus({ account, presence }: Person): {
  text: string;
  tone?: "danger" | "info" | "warning" | "success";
} {
  const expiry = account.invitation_expires_at_ms;
  if (account.disabled) return { text: t("people.deactivated"), tone: "danger" };
  if (expiry && expiry < Date.now()) return { text: t("people.expired"), tone: "warning" };
  if (expiry) return { text: t("people.invited"), tone: "info" };
  const status = statusOf(typeof presence === "object" && "disconnected" in presence ? "offline" : presence);
  return { text: statusName(status), tone: status.state === "available" ? "success" : undefined };
}

export function PersonStatus({ person }: { person: Person }) {
  const { text, tone } = personStatus(person);
  return <Badge tone={tone}>{text}</Badge>;
}

/** Like `PersonStatus`, and follows the person's presence. */
export function LivePersonStatus({ person }: { person: Person }) {
  return <PersonStatus person={useWithPresence()(person)} />;
}
