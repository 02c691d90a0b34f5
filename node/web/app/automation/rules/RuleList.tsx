import { useMutation } from "@tanstack/react-query";
import { Plus, TriangleAlert, Zap } from "lucide-react";
import { useConditionText } from "@/conditions";
import { errorMessage } from "@/data";
import {
  type Column,
  changeResources,
  Excerpt,
  editPath,
  Hint,
  type Item,
  ItemTable,
  Loaded,
  refreshSettings,
  SettingsPage,
  Tiles,
  useCanWrite,
  usePageLocation,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Badge, EmptyState, formatNumber, LinkButton, RelativeTime, Switch, toast } from "@/ui";
import { OrderMenu } from "../actions/ActionEditor";
import { actionLabel, move } from "../actions/model";
import { type Rule, triggerText, useRuleStats } from "./model";
import { ruleTemplates } from "./templates";
import { useBacklogReview } from "./useBacklogReview";

type SavedRule = Item<"automation_rule">;

const changeOf = ({ name, version, resource }: SavedRule, patch: Partial<Rule>) => ({
  kind: "automation_rule" as const,
  name,
  expected_version: version,
  resource: { ...resource, ...patch },
});

function Summary({ rule }: { rule: Rule }) {
  const tests = [
    triggerText(rule.trigger),
    useConditionText(rule.conditions),
    rule.expression && t("automation.expression"),
  ];
  return (
    <>
      {rule.title}
      <Excerpt>
        {tests.filter(Boolean).join(" · ")} → {rule.actions.map(({ type }) => actionLabel(type)).join(", ")}
      </Excerpt>
    </>
  );
}

function Templates() {
  const { base } = usePageLocation();
  const items = ruleTemplates().map(({ id, icon: Icon, about, rule }) => ({
    href: `${base}/new?template=${id}`,
    icon: <Icon />,
    title: rule.title,
    description: about,
  }));
  return <Tiles title={t("automation.templates")} items={items} />;
}

/** The rules in the order in which they run. Switching and moving one takes effect at once. */
export function RuleList() {
  const { base, title } = usePageLocation();
  const canWrite = useCanWrite("automation_rule");
  const query = useResourceList("automation_rule");
  const stats = useRuleStats();
  const rules = (query.data ?? []).toSorted((a, b) => (a.resource.position ?? 0) - (b.resource.position ?? 0));
  const save = useMutation({
    mutationFn: (changes: ReturnType<typeof changeOf>[]) => changeResources(changes),
    onError(error) {
      toast.error(errorMessage(error));
      return refreshSettings();
    },
  });
  const [dialog, review] = useBacklogReview();
  async function setEnabled(rule: SavedRule, enabled: boolean) {
    try {
      const reviewed = await review({ ...rule.resource, enabled }, rule.name);
      if (reviewed) save.mutate([changeOf(rule, reviewed)]);
    } catch (error) {
      toast.error(errorMessage(error));
    }
  }
  function reorder(from: number, to: number) {
    save.mutate(
      move(rules, from, to).flatMap((rule, position) =>
        rule.resource.position === position ? [] : changeOf(rule, { position }),
      ),
    );
  }

  const columns: Column<SavedRule>[] = [
    {
      label: t("automation.rule.title"),
      cell({ name, resource }) {
        const count = stats?.get(name)?.failures ?? 0;
        return (
          <>
            <Summary rule={resource} />
            {count > 0 && (
              <Badge tone="danger" icon={TriangleAlert}>
                {t("automation.failures", { count })}
              </Badge>
            )}
          </>
        );
      },
    },
    {
      label: t("automation.runs"),
      isCompact: true,
      isSecondary: true,
      cell: ({ name }) => (stats ? formatNumber(stats.get(name)?.runs ?? 0) : "–"),
    },
    {
      label: t("automation.lastRun"),
      isCompact: true,
      isSecondary: true,
      cell({ name }) {
        const at = stats?.get(name)?.last_run_at_ms;
        return at ? <RelativeTime at={at} /> : "–";
      },
    },
    {
      label: t("automation.enabled"),
      isCompact: true,
      cell(rule) {
        const isEnabled = rule.resource.enabled ?? true;
        if (!canWrite) return t(isEnabled ? "common.yes" : "common.no");
        return (
          <Switch isSelected={isEnabled} onChange={(enabled) => void setEnabled(rule, enabled)}>
            <span className="sr-only">{rule.resource.title}</span>
          </Switch>
        );
      },
    },
  ];
  if (canWrite && rules.length > 1) {
    columns.push({
      label: "",
      isCompact: true,
      cell: (rule) => (
        <OrderMenu
          name={rule.resource.title}
          index={rules.indexOf(rule)}
          count={rules.length}
          onMove={(to) => reorder(rules.indexOf(rule), to)}
        />
      ),
    });
  }
  return (
    <SettingsPage
      actions={
        canWrite && (
          <LinkButton href={`${base}/new`} variant="primary" icon={Plus}>
            {t("automation.rule.new")}
          </LinkButton>
        )
      }
    >
      <Loaded query={query}>
        {() => (
          <ItemTable
            label={title}
            items={rules}
            columns={columns}
            rowKey={({ name }) => name}
            href={({ name }) => editPath(base, name)}
            searchText={({ resource }) => `${resource.title} ${triggerText(resource.trigger)}`}
            empty={<EmptyState icon={Zap} title={t("automation.rule.none")} description={t("automation.rule.empty")} />}
          />
        )}
      </Loaded>
      {rules.length > 1 && <Hint>{t("automation.orderHint")}</Hint>}
      {canWrite && query.data && <Templates />}
      {dialog}
    </SettingsPage>
  );
}
