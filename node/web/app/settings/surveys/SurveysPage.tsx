import type { Schemas } from "@kaiwa/sdk";
import { ArrowUp, Plus, X } from "lucide-react";
import { useNames } from "@/data";
import {
  Actions,
  Advanced,
  DurationField,
  type EditorProps,
  Excerpt,
  FieldRow,
  ListField,
  LocalizedField,
  QueuesField,
  ResourceField,
  ResourcePage,
  type Scope,
  uniqueName,
} from "@/forms";
import { t } from "@/i18n";
import {
  Banner,
  Button,
  Card,
  formatDuration,
  IconButton,
  Menu,
  MenuItem,
  MenuTrigger,
  Radio,
  RadioGroup,
  TextField,
} from "@/ui";
import { SurveyPreview } from "./SurveyPreview";

const TYPES = ["satisfaction", "nps", "text"] as const;
const DEFAULT_NAMES = { satisfaction: "satisfaction", nps: "recommend", text: "comment" };
const QUESTIONS_MAX = 16;
const DAY_MS = 86_400_000;

function Questions({ scope }: { scope: Scope<Schemas["SurveyQuestion"][]> }) {
  const { value: questions, canEdit, set } = scope;
  const error = scope.errors.find(({ pointer }) => !pointer);
  const add = (type: (typeof TYPES)[number]) =>
    set([
      ...questions,
      {
        type,
        name: uniqueName(
          DEFAULT_NAMES[type],
          questions.map(({ name }) => name),
        ),
      },
    ]);
  return (
    <>
      {[...questions.entries()].map(([index, question]) => {
        const { type = "text" } = question;
        const others = questions.toSpliced(index, 1);
        const buttons = canEdit && others.length > 0 && (
          <Actions>
            {index > 0 && (
              <IconButton
                size="sm"
                icon={ArrowUp}
                label={t("outbound.moveUp")}
                onPress={() => set(others.toSpliced(index - 1, 0, question))}
              />
            )}
            <IconButton size="sm" icon={X} label={t("common.remove")} onPress={() => set(others)} />
          </Actions>
        );
        return (
          <Card key={index} title={`${index + 1}. ${t(`outbound.question.${type}`)}`} action={buttons}>
            <LocalizedField
              label={t("outbound.question")}
              placeholder={t("outbound.question.standard")}
              {...scope.at(index).field("label")}
            />
            {type === "text" && (
              <ListField
                label={t("outbound.question.choices")}
                description={t("outbound.question.choices.hint")}
                {...scope.at(index).field("choices")}
              />
            )}
            <Advanced>
              <TextField isRequired label={t("outbound.question.name")} {...scope.at(index).text("name")} />
            </Advanced>
          </Card>
        );
      })}
      {error && <Banner tone="danger">{error.detail}</Banner>}
      {canEdit && questions.length < QUESTIONS_MAX && (
        <Actions>
          <MenuTrigger>
            <Button icon={Plus}>{t("outbound.question.add")}</Button>
            <Menu>
              {TYPES.map((type) => (
                <MenuItem
                  key={type}
                  isDisabled={type !== "text" && questions.some((question) => question.type === type)}
                  onAction={() => add(type)}
                >
                  {t(`outbound.question.${type}`)}
                </MenuItem>
              ))}
            </Menu>
          </MenuTrigger>
        </Actions>
      )}
    </>
  );
}

function SurveyFields({ form, nameField }: EditorProps<"survey">) {
  const delayed = form.at("delayed");
  return (
    <>
      <Card>
        {nameField}
        <QueuesField label={t("outbound.queues")} placeholder={t("outbound.allQueues")} {...form.field("queues")} />
        <RadioGroup
          label={t("outbound.survey.timing")}
          isDisabled={!form.canEdit}
          value={delayed.value ? "later" : "now"}
          onChange={(timing) => delayed.set(timing === "later" ? { after_ms: DAY_MS, campaign: "" } : undefined)}
        >
          <Radio value="now">{t("outbound.survey.now")}</Radio>
          <Radio value="later">{t("outbound.survey.later")}</Radio>
        </RadioGroup>
        {delayed.value && (
          <>
            <FieldRow>
              <DurationField
                isRequired
                units={["minute", "hour", "day"]}
                label={t("outbound.survey.delay")}
                {...delayed.field("after_ms")}
              />
              <ResourceField
                kind="campaign"
                label={t("outbound.survey.campaign")}
                description={t("outbound.survey.campaign.hint", { variable: "{{ link }}" })}
                {...delayed.field("campaign")}
              />
            </FieldRow>
            <Advanced>
              <TextField
                label={t("outbound.survey.url")}
                placeholder={t("outbound.automatic")}
                {...delayed.text("base_url")}
              />
            </Advanced>
          </>
        )}
      </Card>
      <Questions scope={form.at("questions")} />
    </>
  );
}

export function SurveysPage() {
  const { queueName } = useNames();
  return (
    <ResourcePage
      kind="survey"
      newLabel={t("outbound.survey.new")}
      emptyHint={t("outbound.survey.empty")}
      initial={{
        questions: [
          { name: DEFAULT_NAMES.nps, type: "nps" },
          { name: DEFAULT_NAMES.text, type: "text" },
        ],
      }}
      validate={({ delayed }) => ({
        "/delayed/campaign": delayed?.campaign === "" && t("settings.required"),
        "/delayed/after_ms": (delayed?.after_ms ?? 0) > 5 * DAY_MS && t("outbound.survey.delay.tooLong"),
      })}
      deleteEffect={() => t("outbound.survey.delete")}
      columns={[
        {
          label: t("outbound.queues"),
          cell: ({ resource }) => (
            <Excerpt>{resource.queues?.map((id) => queueName(id)).join(", ") || t("outbound.allQueues")}</Excerpt>
          ),
        },
        {
          label: t("outbound.survey.timing"),
          cell: ({ resource: { delayed } }) =>
            delayed
              ? t("outbound.survey.after", { delay: formatDuration(delayed.after_ms) })
              : t("outbound.survey.now"),
          isSecondary: true,
        },
      ]}
      aside={({ form }) => <SurveyPreview questions={form.value.questions} />}
    >
      {(editor) => <SurveyFields {...editor} />}
    </ResourcePage>
  );
}
