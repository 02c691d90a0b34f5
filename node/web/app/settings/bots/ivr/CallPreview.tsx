import type { Schemas } from "@kaiwa/sdk";
import { AudioLines, Grip, Hourglass, Phone, PhoneOff, SendHorizontal } from "lucide-react";
import { type KeyboardEvent, type ReactNode, useEffect, useEffectEvent, useRef, useState } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Checkbox, EmptyState, Form, IconButton, TextField } from "@/ui";
import { usePlayback } from "../../phone/playback";
import { Bubble } from "../Bubble";
import { useEditor } from "../builder/store";
import chat from "../builder/TestChat.module.css";
import { Blocked, Variables } from "../builder/testParts";
import { findStep, KEYS } from "../flow/model";
import type { Problem } from "../flow/problem";
import styles from "./Ivr.module.css";
import { fetchRecording, recordingLabel } from "./recordings";
import { dialable } from "./routes";
import { useSpeech } from "./useSpeech";
import { type Answer, type LogEntry, useTestCall } from "./useTestCall";

/** A number that is reserved for fiction. */
const SAMPLE_CALLER = "+12025550100";

interface KeypadProps {
  /** What the current step collects. It is missing between calls. */
  input?: Schemas["FlowInput"] | null;
  isBusy: boolean;
  onAnswer: (answer: Answer) => void;
  /** The button that starts or ends the call. */
  children: ReactNode;
}

/** Collects an answer as the bridge does, except that a timeout needs a click. */
function Keypad({ input, isBusy, onAnswer, children }: KeypadProps) {
  const [entered, setEntered] = useState({ input, keys: "" });
  const [speech, setSpeech] = useState("");
  const keys = entered.input === input ? entered.keys : "";
  function answer(value: Answer) {
    if (isBusy) return;
    setEntered({ input, keys: "" });
    setSpeech("");
    onAnswer(value);
  }
  const finish = () => answer({ keys: keys || undefined });
  function press(key: string) {
    if (!input || isBusy) return;
    if (key === input.terminator) finish();
    else if (keys.length + 1 === input.max_digits) answer({ keys: keys + key });
    else setEntered({ input, keys: keys + key });
  }
  function type(event: KeyboardEvent) {
    if (!KEYS.includes(event.key) || event.ctrlKey || event.metaKey || event.target instanceof HTMLInputElement) return;
    event.preventDefault();
    event.stopPropagation();
    press(event.key);
  }
  return (
    <section aria-label={t("ivr.preview.keypad")} className={styles.phone} onKeyDownCapture={type}>
      {input?.speech && (
        <Form className={chat.composer} onSubmit={() => speech.trim() && answer({ speech })}>
          <TextField
            aria-label={t("ivr.preview.speech")}
            placeholder={t("ivr.preview.speech")}
            autoComplete="off"
            value={speech}
            onChange={setSpeech}
          />
          <IconButton type="submit" variant="secondary" icon={SendHorizontal} label={t("bots.test.send")} />
        </Form>
      )}
      <output className={styles.display}>
        {(input?.sensitive ? "•".repeat(keys.length) : keys) || (
          <span>
            {t(!input ? "ivr.preview.idle" : input.max_digits === 1 ? "ivr.preview.key" : "ivr.preview.digits")}
          </span>
        )}
      </output>
      <div className={styles.keypad}>
        {[..."123456789*0#"].map((key) => (
          <Button key={key} isDisabled={!input} onPress={() => press(key)}>
            {key}
          </Button>
        ))}
      </div>
      <div className={styles.controls}>
        {input && (
          <Button icon={Hourglass} onPress={finish}>
            {t("ivr.preview.wait")}
          </Button>
        )}
        {children}
      </div>
    </section>
  );
}

/** Plays an IVR's draft, with the user as the caller. */
export function CallPreview({ blockers }: { blockers: Problem[] }) {
  const { draft, language, tab, set } = useEditor();
  const [closed, setClosed] = useState(false);
  const [hasSound, setSound] = useState(true);
  const [phone, setPhone] = useState(SAMPLE_CALLER);
  const [typed, setDialed] = useState<string>();
  const dialed = typed ?? draft.routes?.[0]?.number ?? "";
  const attributes = { dialed, ...(phone ? { phone } : {}) };
  const { call, error, isPending, send, hangUp } = useTestCall(draft.flow, { closed, language, attributes });
  const log = useRef<HTMLDivElement>(null);
  const callButton = useRef<HTMLButtonElement>(null);
  const speak = useSpeech();
  const { play, stop } = usePlayback();
  const input = call?.last.then === "collect" ? call.last.input : undefined;

  const playAll = useEffectEvent((prompts: LogEntry[]) =>
    play(
      prompts.flatMap(({ from, recording, text, language: spoken = language }) => {
        if (recording) return [() => fetchRecording(recording)];
        return from === "business" && text && speak ? [() => speak(text, spoken)] : [];
      }),
    ),
  );
  useEffect(() => {
    if (call && hasSound && tab === "test") void playAll(call.prompts);
    return stop;
  }, [call, hasSound, tab, stop]);
  useEffect(() => {
    set({ trail: call?.trail ?? [] });
    log.current?.scrollTo({ top: log.current.scrollHeight });
    // The key that had the focus is disabled when the call ends.
    if (call && call.last.then !== "collect") callButton.current?.focus({ preventScroll: true });
  }, [call, set]);

  const [broken] = blockers.flatMap(({ step }) => findStep(draft.flow, step) ?? []);
  if (broken) return <Blocked step={broken} />;
  return (
    <>
      <div className={chat.options}>
        <Checkbox isSelected={closed} onChange={setClosed}>
          {t("bots.test.closed")}
        </Checkbox>
        <Checkbox isSelected={hasSound} onChange={setSound}>
          {t("ivr.preview.sound")}
        </Checkbox>
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: Safari scrolls by keyboard only what can be focused. */}
      <div ref={log} role="log" aria-label={t("ivr.preview")} tabIndex={0} className={chat.log}>
        {!call && <EmptyState icon={Grip} title={t("bots.test.title")} description={t("ivr.preview.hint")} />}
        {call?.log.map(({ from, text, recording }, index) => (
          // biome-ignore lint/suspicious/noArrayIndexKey: the log only grows.
          <Bubble key={index} from={from}>
            {text}
            {recording && (
              <span className={styles.source}>
                <AudioLines size={12} />
                {recordingLabel(recording)}
              </span>
            )}
          </Bubble>
        ))}
      </div>
      <div className={chat.footer}>
        {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
        {call && <Variables attributes={call.last.attributes} />}
        {!input && (
          <div className={styles.controls}>
            <TextField
              type="tel"
              label={t("ivr.subject.attributes.phone")}
              value={phone}
              onChange={(text) => setPhone(dialable(text))}
            />
            <TextField
              type="tel"
              label={t("ivr.subject.attributes.dialed")}
              placeholder={t("common.optional")}
              value={dialed}
              onChange={(text) => setDialed(dialable(text))}
            />
          </div>
        )}
      </div>
      <Keypad input={input} isBusy={isPending} onAnswer={send}>
        <Button
          ref={callButton}
          variant={input ? "danger" : "primary"}
          icon={input ? PhoneOff : Phone}
          isPending={isPending && !input}
          onPress={() => (input ? hangUp() : send())}
        >
          {t(input ? "ivr.kind.end" : "ivr.preview.start")}
        </Button>
      </Keypad>
    </>
  );
}
