/** The settings that decide what callers to a line hear. */

import type { Schemas } from "@kaiwa/sdk";
import { namedChoices } from "@/data";
import {
  ChoiceField,
  COMMON_LANGUAGES,
  type ControlProps,
  DurationField,
  editPath,
  FieldGroup,
  FieldRow,
  Hint,
  ItemTable,
  languageName,
  NumberField,
  type OneProps,
  QueueField,
  ResourceField,
  type Scope,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, LinkButton, Radio, RadioGroup, TextField } from "@/ui";
import styles from "./Phone.module.css";
import { PlayButton } from "./playback";
import { type LineProps, synthesize } from "./queries";

const IVR_PATH = "/automation/ivr";
const CONSENTS = ["notice", "opt_out", "opt_in"] as const;

export function SpokenLanguageField(props: Omit<OneProps, "label">) {
  return (
    <ChoiceField
      isOptional
      allowsCustom
      label={t("phoneLines.language")}
      placeholder={t("phoneLines.language.any")}
      items={COMMON_LANGUAGES.map((id) => ({ id, label: languageName(id) }))}
      {...props}
    />
  );
}

function RetentionField(props: Omit<ControlProps<number>, "label">) {
  return (
    <NumberField
      label={t("phoneLines.retention")}
      description={t("phoneLines.retention.hint")}
      min={1}
      max={3650}
      {...props}
    />
  );
}

export function IncomingCard({ form }: LineProps) {
  const flows = (useResourceList("flow").data ?? []).filter(({ resource }) => resource.voice);
  const ivr = form.at("ivr");
  const numbers = Object.entries(ivr.value?.numbers ?? {});
  return (
    <Card
      title={t("phoneLines.incoming")}
      action={
        <LinkButton size="sm" href={IVR_PATH}>
          {t("phoneLines.ivr.manage")}
        </LinkButton>
      }
    >
      <ChoiceField
        isOptional
        label={t("phoneLines.ivr")}
        placeholder={t("phoneLines.ivr.none")}
        items={namedChoices("flow", flows)}
        {...ivr.field("flow")}
      />
      {numbers.length > 0 && (
        <ItemTable
          label={t("phoneLines.ivr.numbers")}
          items={numbers}
          rowKey={([number]) => number}
          href={([, flow]) => editPath(IVR_PATH, flow)}
          columns={[
            { label: t("phoneLines.ivr.numbers"), cell: ([number]) => number },
            { label: t("phoneLines.ivr"), cell: ([, flow]) => flow },
          ]}
        />
      )}
      <DurationField
        label={t("schema.announce_every_ms")}
        description={t("phoneLines.announce.hint")}
        units={["second", "minute"]}
        defaultMs={45_000}
        {...form.field("announce_every_ms")}
      />
    </Card>
  );
}

export function SpeechCard({ form }: LineProps) {
  const line = form.value;
  return (
    <Card
      title={t("phoneLines.speech")}
      description={t("phoneLines.speech.hint")}
      action={
        <LinkButton size="sm" href="/settings/ai-providers">
          {t("settings.page.ai-providers")}
        </LinkButton>
      }
    >
      <FieldRow>
        <ResourceField
          kind="llm_provider"
          isOptional
          label={t("schema.speak_with")}
          description={t("phoneLines.speak.hint")}
          {...form.field("speak_with")}
        />
        {line.speak_with && (
          <FieldGroup label={t("phoneLines.voice")}>
            <div className={styles.row}>
              <TextField aria-label={t("phoneLines.voice")} placeholder="alloy" {...form.text("voice")} />
              {form.canEdit && (
                <PlayButton
                  label={t("phoneLines.voice.play")}
                  load={() => synthesize(line, t("phoneLines.voice.sample"))}
                />
              )}
            </div>
          </FieldGroup>
        )}
      </FieldRow>
      <FieldRow>
        <ResourceField
          kind="llm_provider"
          isOptional
          label={t("schema.transcribe_with")}
          description={t("schema.transcribe_with.hint")}
          {...form.field("transcribe_with")}
        />
        <SpokenLanguageField {...form.field("language")} />
      </FieldRow>
    </Card>
  );
}

export function VoicemailCard({ form }: LineProps) {
  const voicemail = form.at("voicemail") as Scope<Schemas["VoicemailSettings"] | undefined>;
  const { speak_with } = form.value;
  const greeting = voicemail.value?.greeting;
  return (
    <Card title={t("schema.voicemail")} description={t("phoneLines.voicemail.hint")}>
      <Checkbox
        isDisabled={!form.canEdit}
        isSelected={Boolean(voicemail.value)}
        onChange={(isOn) => voicemail.set(isOn ? {} : undefined)}
      >
        {t("phoneLines.voicemail.enable")}
      </Checkbox>
      {voicemail.value && (
        <>
          <Checkbox {...voicemail.flag("when_unavailable", true)}>{t("schema.when_unavailable")}</Checkbox>
          <Checkbox {...voicemail.flag("offer_in_queue")}>{t("schema.offer_in_queue")}</Checkbox>
          <FieldRow>
            <DurationField
              label={t("schema.after_wait_ms")}
              description={t("phoneLines.voicemail.wait.hint")}
              units={["minute"]}
              {...voicemail.field("after_wait_ms")}
            />
            <DurationField
              label={t("schema.length_max_ms")}
              units={["second", "minute"]}
              defaultMs={180_000}
              {...voicemail.field("length_max_ms")}
            />
          </FieldRow>
          <FieldGroup
            label={t("phoneLines.greeting")}
            description={t(speak_with ? "phoneLines.greeting.hint" : "phoneLines.greeting.needsVoice")}
          >
            <div className={styles.row}>
              <TextField
                aria-label={t("phoneLines.greeting")}
                multiline
                rows={2}
                maxLength={1000}
                isDisabled={!speak_with && !greeting}
                {...voicemail.text("greeting")}
              />
              {form.canEdit && (
                <PlayButton
                  label={t("phoneLines.greeting.play")}
                  load={speak_with && greeting ? () => synthesize(form.value, greeting) : undefined}
                />
              )}
            </div>
          </FieldGroup>
          <QueueField
            isOptional
            label={t("phoneLines.voicemail.queue")}
            placeholder={t("phoneLines.voicemail.queue.same")}
            {...voicemail.field("queue")}
          />
          <RetentionField {...voicemail.field("retention_days")} />
        </>
      )}
    </Card>
  );
}

export function RecordingCard({ form }: LineProps) {
  return (
    <Card title={t("phoneLines.recording")}>
      <Checkbox {...form.flag("record")}>{t("schema.record")}</Checkbox>
      {form.value.record && (
        <>
          <RadioGroup
            label={t("schema.recording_consent")}
            isDisabled={!form.canEdit}
            value={form.value.recording_consent ?? "notice"}
            onChange={(value) => form.patch({ recording_consent: CONSENTS.find((id) => id === value) })}
          >
            {CONSENTS.map((id) => (
              <Radio key={id} value={id} description={t(`phoneLines.consent.${id}.hint`)}>
                {t(`phoneLines.consent.${id}`)}
              </Radio>
            ))}
          </RadioGroup>
          <RetentionField {...form.field("recording_retention_days")} />
          <Hint>{t("phoneLines.recording.hint")}</Hint>
        </>
      )}
    </Card>
  );
}
