import { ArrowDown, ArrowUp, Plus, X } from "lucide-react";
import { useState } from "react";
import { Actions, type EditorProps, FieldRow, NumberField, ResourcePage, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, Checkbox, IconButton, Select, TextField } from "@/ui";
import {
  type Answer,
  DEFAULT_PASSING_SCORE,
  formatScore,
  formatShare,
  previewScore,
  type Question,
  SCALES,
  type Scorecard,
  shareOf,
  weightOf,
} from "./model";
import { AnswerFields, ScoreHeader } from "./Questions";

const QUESTIONS_MAX = 40;

const starter = (): Partial<Scorecard> => ({
  passing_score: DEFAULT_PASSING_SCORE,
  questions: [
    { text: t("quality.starter.solution"), scale: "yes_partly_no", weight: 3 },
    { text: t("quality.starter.tone"), scale: "five_point", weight: 2 },
    { text: t("quality.starter.identity"), weight: 0, critical: true, allow_not_applicable: true },
  ],
});

function QuestionCard({ list, index }: { list: Scope<Question[]>; index: number }) {
  const question = list.at(index);
  const others = list.value.toSpliced(index, 1);
  const moveTo = (position: number) => list.set(others.toSpliced(position, 0, question.value));
  const buttons = others.length > 0 && (
    <Actions>
      <IconButton
        size="sm"
        icon={ArrowUp}
        label={t("quality.moveUp")}
        isDisabled={index === 0}
        onPress={() => moveTo(index - 1)}
      />
      <IconButton
        size="sm"
        icon={ArrowDown}
        label={t("quality.moveDown")}
        isDisabled={index === others.length}
        onPress={() => moveTo(index + 1)}
      />
      <IconButton size="sm" icon={X} label={t("common.remove")} onPress={() => list.set(others)} />
    </Actions>
  );
  return (
    <Card title={t("quality.question.numbered", { number: index + 1 })} action={buttons}>
      <TextField
        isRequired
        maxLength={200}
        autoFocus={question.value.text === ""}
        aria-label={t("quality.question")}
        placeholder={t("quality.question.hint")}
        {...question.text("text")}
      />
      <TextField
        maxLength={500}
        label={t("quality.guidance")}
        placeholder={t("common.optional")}
        {...question.text("guidance")}
      />
      <FieldRow>
        <Select
          label={t("quality.scale")}
          items={SCALES.map((id) => ({ id, label: t(`quality.scale.${id}`) }))}
          value={question.value.scale ?? "yes_no"}
          onChange={(scale) => question.patch({ scale })}
        />
        <NumberField
          isRequired
          min={0}
          max={100}
          label={t("quality.weight")}
          description={t("quality.weight.hint", { share: formatShare(shareOf(question.value, list.value)) })}
          {...question.field("weight")}
        />
      </FieldRow>
      <FieldRow>
        <Checkbox description={t("quality.critical.hint")} {...question.flag("critical")}>
          {t("quality.critical")}
        </Checkbox>
        <Checkbox description={t("quality.allowNotApplicable.hint")} {...question.flag("allow_not_applicable")}>
          {t("quality.allowNotApplicable")}
        </Checkbox>
      </FieldRow>
    </Card>
  );
}

function ScorecardFields({ form, saved }: EditorProps<"scorecard">) {
  const list = form.at("questions");
  const error = list.errors.find(({ pointer }) => !pointer);
  return (
    <>
      {saved && <Banner>{t("quality.scorecard.versions")}</Banner>}
      <Card>
        <FieldRow>
          <TextField isRequired autoFocus={!saved} maxLength={120} label={t("common.name")} {...form.text("title")} />
          <NumberField
            isRequired
            min={1}
            max={100}
            label={t("quality.passingScore.field")}
            {...form.field("passing_score")}
          />
        </FieldRow>
      </Card>
      {[...list.value.keys()].map((index) => (
        <QuestionCard key={index} list={list} index={index} />
      ))}
      {error && <Banner tone="danger">{error.detail}</Banner>}
      {list.value.length < QUESTIONS_MAX && (
        <Actions>
          <Button icon={Plus} onPress={() => list.set([...list.value, { text: "", weight: 1 }])}>
            {t("quality.question.add")}
          </Button>
        </Actions>
      )}
    </>
  );
}

function Preview({ scorecard }: { scorecard: Scorecard }) {
  const [answers, setAnswers] = useState<Answer[]>([]);
  return (
    <Card title={t("quality.preview")} description={t("quality.preview.hint")}>
      <ScoreHeader scorecard={scorecard} score={previewScore(scorecard, answers)} />
      <AnswerFields questions={scorecard.questions} answers={answers} onChange={setAnswers} />
    </Card>
  );
}

export function ScorecardsPage() {
  return (
    <ResourcePage
      kind="scorecard"
      newLabel={t("quality.scorecard.new")}
      emptyHint={t("quality.scorecard.empty")}
      titleOf={({ title }) => title}
      initial={starter}
      validate={({ questions }) => ({ "/questions": !questions.some(weightOf) && t("quality.weight.none") })}
      deleteEffect={() => t("quality.scorecard.versions")}
      columns={[
        { label: t("quality.questions"), cell: ({ resource }) => resource.questions.length },
        {
          label: t("quality.passingScore"),
          cell: ({ resource }) => formatScore(resource.passing_score ?? DEFAULT_PASSING_SCORE),
        },
      ]}
      // The key clears trial answers that no longer fit their scale.
      aside={({ form: { value } }) => (
        <Preview key={value.questions.map(({ scale }) => scale).join()} scorecard={value} />
      )}
    >
      {(editor) => <ScorecardFields {...editor} />}
    </ResourcePage>
  );
}
