import type { ReactNode } from "react";
import { Advanced, AgentField, ChoiceField, Hint, QueueField } from "@/forms";
import { t } from "@/i18n";
import { Checkbox } from "@/ui";
import { useEditor, useIsVoice } from "../builder/store";
import { attribute } from "../flow/expressions";
import { term } from "../flow/labels";
import { kindOf, type StepKind, variablesOf } from "../flow/model";
import {
  CallbackFields,
  DigitsFields,
  InputDetails,
  Interruption,
  MenuFields,
  QueueCheckFields,
  TextMessageFields,
  Unanswered,
  VoicemailFields,
} from "../ivr/CallStepFields";
import { Prompt } from "../ivr/Prompt";
import { ConditionField } from "./ConditionField";
import { ExpressionMap } from "./ExpressionField";
import { actionOf, ItemList, MessageField, type StepProps, TargetField } from "./fields";
import { AskDetails, AskFields, ChooseDetails, ChooseFields } from "./QuestionFields";
import { RequestDetails, RequestFields } from "./RequestFields";

const Next = ({ form }: StepProps) => <TargetField form={form} pointer="/next" />;
const Message = ({ form }: StepProps) => <MessageField label={t("bots.message")} rows={5} form={form.at("say")} />;

function OptionalMessage({ form }: StepProps) {
  if (useIsVoice()) return <Prompt form={form} isOptional />;
  return <MessageField label={t("bots.message")} placeholder={t("common.optional")} form={form.at("say")} />;
}

function Variables({ form }: StepProps) {
  return (
    <>
      <ExpressionMap
        label={t("bots.kind.set")}
        description={t("bots.set.hint")}
        addLabel={t("bots.variable.add")}
        form={form.at("set")}
      />
      {form.value.set && (
        <Checkbox description={t("bots.set.vouch")} {...form.flag("vouch")}>
          {t("bots.vouch")}
        </Checkbox>
      )}
    </>
  );
}

function ArticleFields({ form }: StepProps) {
  return (
    <>
      <Hint>{t("bots.article.hint")}</Hint>
      <Next form={form} />
      <TargetField form={form} pointer="/article/on_no_match" />
    </>
  );
}

function Branches({ form }: StepProps) {
  return (
    <ItemList kind="branch" form={actionOf(form, "branch")} initial={{ when: "staffed", next: form.value.next ?? "" }}>
      {(branch, index) => (
        <>
          <ConditionField form={branch.at("when")} />
          <TargetField form={form} pointer={`/branch/${index}/next`} />
        </>
      )}
    </ItemList>
  );
}

function HandoffFields({ form }: StepProps) {
  const voice = useIsVoice();
  const handoff = actionOf(form, "handoff");
  return (
    <>
      <QueueField
        isOptional
        label={t("bots.handoff.queue")}
        placeholder={term("bots.handoff.default", voice)}
        {...handoff.field("queue")}
      />
      <AgentField
        isOptional
        label={t("bots.handoff.agent")}
        description={t("bots.handoff.agent.hint")}
        {...handoff.field("agent")}
      />
    </>
  );
}

function EndFields({ form }: StepProps) {
  const end = actionOf(form, "end");
  const ratings = variablesOf(useEditor().draft.flow).map((label) => ({ id: `int(${attribute(label)})`, label }));
  return (
    <>
      <Checkbox {...end.flag("unresolved")}>{t("bots.end.unresolved")}</Checkbox>
      <ChoiceField
        isOptional
        label={t("bots.end.rating")}
        description={t("bots.end.rating.hint")}
        items={ratings}
        {...end.field("rating")}
      />
    </>
  );
}

type Sections = Record<string, (props: StepProps) => ReactNode>;

const SECTIONS: Record<StepKind, { common: Sections; advanced?: Sections }> = {
  message: { common: { Message, Next }, advanced: { Variables } },
  choose: { common: { ChooseFields }, advanced: { ChooseDetails, Variables } },
  ask: { common: { AskFields, Next }, advanced: { AskDetails, Variables } },
  article: { common: { ArticleFields }, advanced: { OptionalMessage, Variables } },
  handoff: { common: { OptionalMessage, HandoffFields }, advanced: { Variables } },
  end: { common: { OptionalMessage, EndFields }, advanced: { Variables } },
  branch: { common: { Branches, Next }, advanced: { OptionalMessage, Variables } },
  set: { common: { Variables, Next } },
  http_request: { common: { RequestFields }, advanced: { RequestDetails, OptionalMessage, Variables } },
  check_queue: { common: { QueueCheckFields }, advanced: { OptionalMessage, Variables } },
  callback: { common: { CallbackFields }, advanced: { OptionalMessage, Variables } },
  voicemail: { common: { Prompt, VoicemailFields }, advanced: { Variables } },
  send_message: { common: { TextMessageFields }, advanced: { OptionalMessage, Variables } },
};

const VOICE_SECTIONS: typeof SECTIONS = {
  ...SECTIONS,
  message: { common: { Prompt, Interruption, Next }, advanced: { Variables } },
  choose: {
    common: { Prompt, MenuFields, Unanswered },
    advanced: { InputDetails, Interruption, ChooseDetails, Variables },
  },
  ask: {
    common: { Prompt, DigitsFields, Next, Unanswered },
    advanced: { InputDetails, Interruption, AskDetails, Variables },
  },
  end: { common: { OptionalMessage } },
};

export function StepFields({ form }: StepProps) {
  const { common, advanced } = (useIsVoice() ? VOICE_SECTIONS : SECTIONS)[kindOf(form.value)];
  const render = (sections: Sections) =>
    Object.entries(sections).map(([key, Section]) => <Section key={key} form={form} />);
  return (
    <>
      {render(common)}
      {advanced && <Advanced>{render(advanced)}</Advanced>}
    </>
  );
}
