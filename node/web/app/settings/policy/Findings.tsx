import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { CircleAlert, TriangleAlert } from "lucide-react";
import { Link } from "react-aria-components";
import { Advanced } from "@/forms";
import { isMessageKey, serverSentence, t } from "@/i18n";
import { usePolicyDraft } from "./draft";
import { type Policy, subjectAt, subjectsOf } from "./model";
import styles from "./Policy.module.css";
import { findingsQuery } from "./queries";

interface FindingsProps {
  findings: Schemas["FindingBody"][];
  policy: Policy;
  onNavigate?: () => void;
}

/** The linter's errors and warnings, each with a link to its page. */
export function Findings({ findings, policy, onNavigate }: FindingsProps) {
  const subjects = subjectsOf(policy);
  return (
    <ul aria-label={t("policy.checks")} className={styles.findings}>
      {findings.map(({ severity, code, pointer, of, message }) => {
        const subject = subjectAt(subjects, pointer);
        const key = `policy.finding.${code}`;
        const Icon = severity === "error" ? CircleAlert : TriangleAlert;
        return (
          <li key={pointer + message} data-severity={severity}>
            <Icon role="img" aria-label={t(`policy.severity.${severity}`)} />
            <p>
              {subject ? (
                <Link href={subject.href} onPress={onNavigate}>
                  {subject.title}
                </Link>
              ) : (
                serverSentence(of)
              )}
              {": "}
              {isMessageKey(key) ? t(key) : serverSentence(message)}
            </p>
          </li>
        );
      })}
    </ul>
  );
}

/** The findings of the published policy. They are folded unless one is an error. */
export function PublishedFindings() {
  const { saved } = usePolicyDraft();
  const { data: findings } = useQuery(findingsQuery);
  if (!findings?.length) return null;
  return (
    <Advanced
      title={t("policy.findings", { count: findings.length })}
      defaultOpen={findings.some(({ severity }) => severity === "error")}
    >
      <Findings findings={findings} policy={saved} />
    </Advanced>
  );
}
