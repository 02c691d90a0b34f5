import { useNavigate } from "@tanstack/react-router";
import { Plus } from "lucide-react";
import { usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { BackToList, DeleteMenu, nameOf, PolicyPage, usePolicyDraft } from "@/settings/policy";
import { PublishedFindings } from "@/settings/policy/Findings";
import { Button } from "@/ui";
import { FallbackFields, NEW_RULE, RuleFields } from "./RuleFields";
import { RuleList } from "./RuleList";
import { Tester } from "./Tester";

export function RoutingPage() {
  const {
    base,
    segments: [segment],
  } = usePageLocation();
  const { policy, form, update, canEdit } = usePolicyDraft();
  const navigate = useNavigate();
  const index = Number(segment);

  function create() {
    update(({ rules }) => rules.push(NEW_RULE));
    void navigate({ href: `${base}/${policy.rules.length}` });
  }
  function remove() {
    update(({ rules }) => rules.splice(index, 1));
    void navigate({ href: base, replace: true });
  }

  if (segment === "fallback") {
    return (
      <PolicyPage title={t("policy.subject.fallback")} back={base} aside={<Tester />}>
        <FallbackFields form={form} />
      </PolicyPage>
    );
  }
  if (segment) {
    const rule = policy.rules[index];
    return (
      <PolicyPage
        title={rule?.name || t("policy.rule.new")}
        back={base}
        aside={<Tester />}
        actions={canEdit && <DeleteMenu name={nameOf(rule)} effect={t("policy.rule.delete")} onDelete={remove} />}
      >
        {rule ? <RuleFields key={index} form={form} index={index} /> : <BackToList />}
      </PolicyPage>
    );
  }
  return (
    <PolicyPage
      aside={<Tester />}
      actions={
        canEdit && (
          <Button variant="primary" icon={Plus} onPress={create}>
            {t("policy.rule.new")}
          </Button>
        )
      }
    >
      <RuleList form={form} base={base} />
      <PublishedFindings />
    </PolicyPage>
  );
}
