import { useMutation } from "@tanstack/react-query";
import { CircleStop, Mic, Upload } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { errorMessage } from "@/data";
import { Actions, DISPLAY_NAME_MAX, displayNameError, FieldGroup, nameCreated, uniqueName } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Dialog, formatClock, TextField, useNow } from "@/ui";
import { PlayButton } from "../../phone/playback";
import { RECORDING_KIND, RECORDING_MAX_MS, recordingLabel, saveRecording, useRecordings } from "./recordings";
import { toTelephoneAudio } from "./wav";

/** Derives a permanent name, which the server allows only in ASCII. */
const asciiName = (text: string, taken: string[] = []) =>
  uniqueName(text.match(/[a-z\d]+/gi)?.join("-") ?? "recording", taken);

function release(stream: MediaStream) {
  for (const track of stream.getTracks()) track.stop();
}

function Elapsed() {
  const [start] = useState(Date.now);
  useNow(1000);
  return <span role="timer">{formatClock(Date.now() - start)}</span>;
}

function RecordButton({ onRecorded, onDenied }: { onRecorded: (audio: Blob) => void; onDenied: () => void }) {
  const [recorder, setRecorder] = useState<MediaRecorder>();
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (!recorder) return;
    const limit = setTimeout(() => setRecorder(undefined), RECORDING_MAX_MS - 2000);
    return () => {
      clearTimeout(limit);
      recorder.stop();
      release(recorder.stream);
    };
  }, [recorder]);
  async function start() {
    const stream = await navigator.mediaDevices.getUserMedia({ audio: true });
    // The dialog may have been closed while the browser asked for permission.
    if (!button.current) return release(stream);
    const next = new MediaRecorder(stream);
    next.ondataavailable = ({ data }) => onRecorded(data);
    next.start();
    setRecorder(next);
  }
  return (
    <>
      <Button
        ref={button}
        icon={recorder ? CircleStop : Mic}
        variant={recorder ? "danger" : "secondary"}
        onPress={() => (recorder ? setRecorder(undefined) : start().catch(onDenied))}
      >
        {t(recorder ? "ivr.recording.stop" : "ivr.recording.record")}
      </Button>
      {recorder && <Elapsed />}
    </>
  );
}

interface RecordingDialogProps {
  /** The name of the recording whose audio is replaced. */
  replaces?: string;
  /** The text to read aloud. */
  script?: string;
  /** Receives the name if a recording was saved. */
  onClose: (name?: string) => void;
}

/** Stores a recording from a file or the microphone. */
export function RecordingDialog({ replaces, script, onClose }: RecordingDialogProps) {
  const others = useRecordings().data;
  const taken = others?.map(({ name }) => name);
  const input = useRef<HTMLInputElement>(null);
  const [name, setName] = useState("");
  const [isDenied, setDenied] = useState(false);
  const convert = useMutation({ mutationFn: toTelephoneAudio });
  const save = useMutation({
    async mutationFn(wav: Blob) {
      const text = name.trim();
      const id = replaces ?? (/^[\w-]{1,64}$/.test(text) && !taken?.includes(text) ? text : asciiName(text, taken));
      if (!replaces) await nameCreated(RECORDING_KIND, id, text);
      await saveRecording(id, wav);
      return id;
    },
    onSuccess: (id) => onClose(id),
  });
  const audio = convert.data && convert.data.durationMs <= RECORDING_MAX_MS ? convert.data : undefined;

  function choose(source: Blob, title = "") {
    setDenied(false);
    convert.mutate(source);
    setName((typed) => typed || asciiName(title, taken));
  }
  function audioError() {
    if (isDenied) return t("ivr.recording.denied");
    if (convert.error) return t("ivr.recording.unreadable");
    return convert.data && !audio ? t("ivr.recording.tooLong") : undefined;
  }
  const nameError = () => (save.isPending ? null : displayNameError(RECORDING_KIND, name, others));
  return (
    <Dialog
      isOpen
      title={replaces ? t("ivr.recording.replaceName", { name: recordingLabel(replaces) }) : t("ivr.recording.new")}
      description={replaces && t("ivr.recording.replace.hint")}
      onOpenChange={() => onClose()}
      onSubmit={() => audio && !save.isPending && save.mutate(audio.wav)}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          <Button type="submit" variant="primary" isDisabled={!audio || !taken} isPending={save.isPending}>
            {t("common.save")}
          </Button>
        </>
      }
    >
      {script && (
        <Banner tone="neutral" icon={Mic}>
          {script}
        </Banner>
      )}
      <FieldGroup
        label={t("ivr.recording.audio")}
        description={t("ivr.recording.audio.hint")}
        errorMessage={audioError()}
      >
        <Actions>
          <input
            ref={input}
            hidden
            type="file"
            accept="audio/*"
            onChange={({ target }) => {
              const file = target.files?.[0];
              if (file) choose(file, file.name.replace(/\.\w+$/, ""));
              // Otherwise, choosing the same file again would not be reported.
              target.value = "";
            }}
          />
          <Button icon={Upload} isPending={convert.isPending} onPress={() => input.current?.click()}>
            {t("ivr.recording.choose")}
          </Button>
          <RecordButton onRecorded={choose} onDenied={() => setDenied(true)} />
          {audio && (
            <>
              <PlayButton label={t("ivr.recording.play")} load={async () => audio.wav} />
              <span>{formatClock(audio.durationMs)}</span>
            </>
          )}
        </Actions>
      </FieldGroup>
      {!replaces && (
        <TextField
          label={t("common.name")}
          autoComplete="off"
          maxLength={DISPLAY_NAME_MAX}
          validate={nameError}
          value={name}
          onChange={setName}
        />
      )}
      {save.error && <Banner tone="danger">{errorMessage(save.error)}</Banner>}
    </Dialog>
  );
}
