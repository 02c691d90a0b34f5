import { Mic } from "lucide";
import type { ChatContext, ComposerContext } from "../context";
import { h, iconButton } from "../dom";
import { language, locale, t } from "../i18n";

/** The part of the Web Speech API that is used here. TypeScript does not declare it. */
interface Recognition {
  lang: string;
  interimResults: boolean;
  onresult: ((event: { results: SpeechRecognitionResultList }) => void) | null;
  onerror: ((event: { error: string }) => void) | null;
  onend: (() => void) | null;
  start(): void;
  stop(): void;
  abort(): void;
}

/** Joins two texts with a space, unless there is one, punctuation follows, or the language uses none. */
function join(left: string, right: string): string {
  const needsSpace = /\S$/.test(left) && /^[\p{L}\p{N}]/u.test(right) && !/^(ja|zh|th)\b/.test(language);
  return needsSpace ? `${left} ${right}` : left + right;
}

/**
 * Adds a button that types one utterance at the caret, if the browser recognizes speech. Returns a function that cancels
 * a dictation in progress.
 */
export function mountDictation(context: ChatContext, { form, input, tools, signal }: ComposerContext) {
  const scope = window as unknown as Record<string, (new () => Recognition) | undefined>;
  const Recognizer = scope.SpeechRecognition ?? scope.webkitSpeechRecognition;
  if (!Recognizer) return undefined;
  let active: Recognition | undefined;
  const status = h("span", { className: "voice-listening", role: "status" });
  const button = iconButton(Mic, t("voice.dictate"), {
    className: "icon-button voice-dictate",
    "aria-pressed": false,
    onclick: () => (active ? active.stop() : start(new Recognizer())),
  });

  function setActive(recognition?: Recognition) {
    active = recognition;
    button.setAttribute("aria-pressed", String(Boolean(active)));
    button.classList.toggle("danger", Boolean(active));
    status.textContent = active ? t("voice.listening") : "";
  }

  function cancel() {
    if (!active) return;
    active.onresult = active.onerror = active.onend = null;
    active.abort();
    setActive();
  }

  function start(recognition: Recognition) {
    let expected = input.value;
    const [before, after] = [expected.slice(0, input.selectionStart), expected.slice(input.selectionEnd)];
    // Recognizers want a region, and the browser's says more about the customer's accent than a default.
    const preferred = navigator.languages.find((tag) => tag.startsWith(`${locale}-`));
    const tag = new Intl.Locale(preferred ?? locale).maximize();
    recognition.lang = `${tag.language}-${tag.region}`;
    recognition.interimResults = true;
    recognition.onresult = ({ results }) => {
      // A late result must not undo an edit or bring back a message that was sent.
      if (input.value !== expected) return cancel();
      const head = Array.from(results, (result) => result[0]?.transcript ?? "").reduce(join, before);
      input.value = expected = join(head, after);
      input.setSelectionRange(head.length, head.length);
      input.dispatchEvent(new Event("input", { bubbles: true }));
    };
    recognition.onerror = ({ error }) => {
      cancel();
      if (error === "not-allowed") context.notify(t("voice.denied"));
      else if (error === "no-speech" || error === "audio-capture") context.notify(t("voice.failed"));
      else if (error !== "aborted") context.notify(t("voice.dictationFailed"));
    };
    recognition.onend = () => setActive();
    context.notify();
    recognition.start();
    setActive(recognition);
  }

  // As on a phone, the microphone that types is inside the text field, and the waveform below it records.
  input.after(button);
  tools.append(status);
  input.addEventListener("beforeinput", cancel, { signal });
  form.addEventListener("submit", cancel, { signal });
  signal.addEventListener("abort", () => {
    cancel();
    button.remove();
  });
  return cancel;
}
