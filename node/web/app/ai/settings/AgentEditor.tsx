import { useNavigate } from "@tanstack/react-router";
import {
  Actions,
  DISPLAY_NAME_MAX,
  FieldRow,
  RenameField,
  ResourceField,
  SettingsForm,
  SettingsPage,
  useAction,
  usePageLocation,
} from "@/forms";
import { ResourceHistory } from "@/forms/ResourceActions";
import { t } from "@/i18n";
import { BotMenu, StatusBadge } from "@/settings/bots/BotActions";
import { DeploymentFields } from "@/settings/bots/DeploymentFields";
import { deleteDraft } from "@/settings/bots/queries";
import { Banner, Button, Card, LinkButton, TextField } from "@/ui";
import { MessagesAndLimits, ToolsCard } from "./AgentFields";
import { BenchCard, BenchDialog } from "./Bench";
import { Preview } from "./Preview";
import { type AgentSource, useAgentForm } from "./useAgentForm";

export function AgentEditor(source: AgentSource) {
  const { entry, published, providers } = source;
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const [dialog, run] = useAction();
  const { form, saveDraft, review } = useAgentForm(source);
  const agent = form.at("ai_agent");
  const isOutdated = published && published.version !== form.value.base;
  const question = {
    title: t("ai.draft.discard"),
    body: t("ai.draft.discard.hint"),
    confirmLabel: t("settings.discard"),
  };

  const actions = (
    <>
      {entry && <StatusBadge entry={entry} />}
      {form.isDirty && (
        <Button isDisabled={form.isPending} onPress={saveDraft}>
          {t("ai.draft.save")}
        </Button>
      )}
      {published && <ResourceHistory kind="ai_agent" saved={published} onReverted={form.discard} />}
      {entry && <BotMenu entry={entry} />}
    </>
  );
  const preview = form.canEdit && (
    <Preview agent={agent.value} onSaveTest={(test) => agent.patch({ tests: [...(agent.value.tests ?? []), test] })} />
  );
  const draftActions = entry && form.canEdit && !form.isDirty && !form.failure && (
    <Actions>
      {published && (
        <Button size="sm" onPress={() => run(() => deleteDraft(entry.name), { question })}>
          {t("settings.discard")}
        </Button>
      )}
      <Button size="sm" variant="primary" isPending={form.isPending} onPress={() => form.submit()}>
        {t("ai.publish")}
      </Button>
    </Actions>
  );
  return (
    <SettingsPage title={entry?.label ?? t("ai.new")} back={base} actions={actions} aside={preview}>
      {!providers.length && (
        <Banner
          tone="warning"
          action={
            <LinkButton size="sm" href="/settings/ai-providers">
              {t("ai.provider.presets")}
            </LinkButton>
          }
        >
          {t("ai.provider.none")}
        </Banner>
      )}
      {entry?.draft && (
        <Banner tone={isOutdated ? "warning" : "info"} action={draftActions}>
          {t(isOutdated ? "ai.draft.outdated" : "ai.draft")}
        </Banner>
      )}
      <SettingsForm
        form={{ ...form, isDirty: form.isDirty || Boolean(form.failure) }}
        bar={{ saveLabel: t("ai.publish") }}
        onCancel={() => navigate({ href: base, ignoreBlocker: true })}
      >
        <Card>
          <FieldRow>
            {entry ? (
              <RenameField
                kind="bot"
                name={entry.name}
                label={t("common.name")}
                description={t("ai.name.hint")}
                value={entry.label}
                others={source.takenNames.map((name) => ({ name }))}
                canEdit={form.canEdit}
              />
            ) : (
              <TextField
                isRequired
                autoFocus
                autoComplete="off"
                label={t("common.name")}
                description={t("ai.name.hint")}
                {...form.text("name")}
                onChange={form.at("name").set}
                maxLength={DISPLAY_NAME_MAX}
              />
            )}
            <ResourceField kind="llm_provider" label={t("schema.llm_provider")} {...agent.field("llm_provider")} />
          </FieldRow>
          <TextField
            multiline
            rows={4}
            maxLength={4000}
            label={t("ai.instructions")}
            placeholder={t("ai.instructions.example")}
            description={t("ai.instructions.hint")}
            {...agent.text("instructions")}
          />
        </Card>
        <ToolsCard form={agent} />
        <Card title={t("ai.deployment")}>
          <DeploymentFields form={form.at("bot")} />
        </Card>
        <BenchCard form={agent} live={published?.resource} />
        <MessagesAndLimits form={agent} published={published?.name} />
      </SettingsForm>
      {review && (
        <BenchDialog
          agent={review.agent}
          live={published?.resource}
          onPublish={() => review.decide(true)}
          onClose={() => review.decide(false)}
        />
      )}
      {dialog}
    </SettingsPage>
  );
}
