import type { Conversation } from "@kaiwa/sdk";
import { Link } from "@tanstack/react-router";
import { Sparkles } from "lucide-react";
import { VerificationMark } from "@/contacts/VerificationMark";
import { customerName } from "@/data";
import { isMessageKey, locale, t } from "@/i18n";
import { Badge, Identifier, Properties, Property, Section } from "@/ui";
import { attributeLabel, claimsIdentity, isWebUrl, type VisibleAttribute, visibleAttributes } from "./attributes";
import styles from "./Panel.module.css";

const languages = new Intl.DisplayNames(locale, { type: "language" });

function Value({ attribute: { key, name, value } }: { attribute: VisibleAttribute }) {
  if (typeof value === "boolean") return t(value ? "common.yes" : "common.no");
  const text = String(value);
  if (key === "staff.in_reply_to" || key === "staff.transcript_of")
    return (
      <Link to="/conversations/$number" params={{ number: text }}>
        {t("panel.original")}
      </Link>
    );
  if (name === "language" && /^[a-z]{2,3}(-[a-z]{2})?$/i.test(text)) return languages.of(text);
  const reason = `insights.handoff.${text}`;
  if (key === "staff.handoff_reason" && isMessageKey(reason)) return t(reason);
  const status = `dialer.status.${text}`;
  if (name === "dial_status" && isMessageKey(status)) return t(status);
  if (!isWebUrl(text)) return <Identifier wraps>{text}</Identifier>;
  return (
    <a href={text} title={text} target="_blank" rel="noreferrer" className={styles.clamp}>
      {text.replace(/^https?:\/\//i, "")}
    </a>
  );
}

/** A warning on every value would teach agents to overlook it, so other unverified values just lack the check mark. */
function Trust({ attribute: { name, verification } }: { attribute: VisibleAttribute }) {
  if (!verification) return null;
  if (verification.verified || claimsIdentity(name)) return <VerificationMark compact verification={verification} />;
  return <span className="sr-only">{t("contacts.unverified")}</span>;
}

/** What came with the conversation: form answers, the page, signed attributes and the findings of bots. */
export function Context({ conversation }: { conversation: Conversation }) {
  const attributes = visibleAttributes(conversation).filter(
    ({ name, value }) => name !== "name" || value !== customerName(conversation),
  );
  if (attributes.length === 0) return null;
  return (
    <Section title={t("panel.context")} collapsible>
      <Properties>
        {attributes.map((attribute) => (
          <Property key={attribute.key} label={attributeLabel(attribute.name)}>
            <div className={styles.attribute}>
              <span>
                <Value attribute={attribute} />
              </span>
              <Trust attribute={attribute} />
            </div>
          </Property>
        ))}
      </Properties>
    </Section>
  );
}

/** The summaries that an agent or the AI assistant wrote. */
export function Summary({ conversation: { attributes } }: { conversation: Conversation }) {
  const [written, generated] = [attributes?.["staff.summary"], attributes?.["staff.model_summary"]];
  if (!written && !generated) return null;
  return (
    <Section title={t("panel.summary")} collapsible>
      <div className={styles.stack}>
        {written && <p className={styles.text}>{written}</p>}
        {generated && (
          <div>
            <Badge tone="accent" icon={Sparkles}>
              {t("panel.aiSummary")}
            </Badge>
            <p className={styles.text}>{generated}</p>
          </div>
        )}
      </div>
    </Section>
  );
}
