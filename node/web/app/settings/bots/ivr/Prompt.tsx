import { Plus } from "lucide-react";
import { useState } from "react";
import { ChoiceField, FieldGroup } from "@/forms";
import { t } from "@/i18n";
import { formatClock, IconButton } from "@/ui";
import { PlayButton } from "../../phone/playback";
import { useEditor } from "../builder/store";
import { MessageField, type StepProps, withText } from "../inspector/fields";
import styles from "../inspector/Inspector.module.css";
import { RecordingDialog } from "./RecordingDialog";
import { fetchRecording, recordingLabel, useRecordings } from "./recordings";
import { useSpeech } from "./useSpeech";

/** What the caller hears at a step, in the builder's current language: a text, or a recording of it. */
export function Prompt({ form, isOptional }: StepProps & { isOptional?: boolean }) {
  const { language } = useEditor();
  const recordings = useRecordings().data ?? [];
  const speak = useSpeech();
  const [isAdding, setAdding] = useState(false);
  const play = form.at("play");
  const recording = play.value?.[language];
  const text = form.value.say?.[language];
  const choose = (name = "") => play.set(withText(play.value, language, name));
  const spoken = text && speak ? () => speak(text.replace(/\{\{|\}\}/g, ""), language) : undefined;
  return (
    <>
      <MessageField
        label={t("ivr.prompt")}
        placeholder={t(isOptional ? "common.optional" : form.value.choose ? "ivr.prompt.menu" : "ivr.prompt.hint")}
        form={form.at("say")}
      />
      <FieldGroup
        label={t("ivr.recording")}
        description={recording && t("ivr.recording.hint")}
        errorMessage={play.errors[0]?.detail}
      >
        <div className={styles.row}>
          <ChoiceField
            isOptional
            isLabelHidden
            label={t("ivr.recording")}
            placeholder={t("ivr.recording.none")}
            items={recordings.map(({ name, duration_ms }) => ({
              id: name,
              label: recordingLabel(name),
              description: formatClock(duration_ms),
            }))}
            isDisabled={!form.canEdit}
            value={recording}
            onChange={choose}
          />
          <PlayButton label={t("ivr.prompt.play")} load={recording ? () => fetchRecording(recording) : spoken} />
          {form.canEdit && (
            <IconButton
              icon={Plus}
              variant="secondary"
              label={t("ivr.recording.new")}
              onPress={() => setAdding(true)}
            />
          )}
        </div>
      </FieldGroup>
      {isAdding && (
        <RecordingDialog
          script={text}
          onClose={(name) => {
            setAdding(false);
            if (name) choose(name);
          }}
        />
      )}
    </>
  );
}
