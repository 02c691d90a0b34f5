import { ArrowUp, AudioLines, Square, Trash2 } from "lucide";
import { widgetPlayer } from "../audio";
import { formatClock } from "../audio/player";
import type { ChatContext, ComposerContext } from "../context";
import { h, iconButton } from "../dom";
import { t } from "../i18n";
import { canRecord, DURATION_MAX_MS, type Recording, startRecording } from "./recorder";

const METER_BARS = 40;
const METER_INTERVAL_MS = 100;

/** Unsent recordings by conversation. They outlive the composer, so closing the panel loses nothing. */
const drafts = new Map<string | undefined, Promise<File>>();

/** Adds the button that records a voice message. The customer can listen to it before sending it. */
export function mountVoiceMessages(context: ChatContext, composer: ComposerContext, onRecord?: () => void): void {
  if (!canRecord()) return;
  const conversation = context.current;
  const button = iconButton(AudioLines, t("voice.record"), { onclick: record });
  const bar = h("div", { className: "voice-bar", role: "group", "aria-label": t("voice.message") });
  /** Releases what the bar currently uses. */
  let release: (() => void) | undefined;

  function show(content: HTMLElement, action: HTMLElement, onRelease: () => void) {
    release?.();
    release = onRelease;
    action.classList.add("primary");
    bar.replaceChildren(iconButton(Trash2, t("voice.discard"), { onclick: finish }), content, action);
    composer.form.classList.add("voice-active");
    composer.form.append(bar);
    action.focus();
  }

  function hide() {
    release?.();
    release = undefined;
    bar.remove();
    composer.form.classList.remove("voice-active");
  }

  function finish() {
    drafts.delete(conversation);
    hide();
    button.focus();
  }

  async function record() {
    onRecord?.();
    context.notify();
    button.disabled = true;
    const recording = await startRecording().catch((error: Error) =>
      context.notify(t(error.name === "NotAllowedError" ? "voice.denied" : "voice.failed")),
    );
    button.disabled = false;
    if (!recording) return button.focus();
    // The composer may have closed while the browser asked for permission.
    if (composer.signal.aborted) return recording.stop();
    const meter = createMeter(recording);
    const timer = setInterval(meter.update, METER_INTERVAL_MS);
    show(meter.element, iconButton(Square, t("voice.stop"), { onclick: recording.stop }), () => {
      clearInterval(timer);
      recording.stop();
    });
    drafts.set(conversation, recording.file);
    await review();
  }

  async function review() {
    const draft = drafts.get(conversation);
    const file = await draft;
    if (!file || composer.signal.aborted || drafts.get(conversation) !== draft) return;
    if (!file.size) {
      context.notify(t("voice.failed"));
      return finish();
    }
    const [player, url] = [widgetPlayer(context.root, t("voice.recording")), URL.createObjectURL(file)];
    player.setSource(url);
    const onclick = () => {
      finish();
      composer.sendFile(file);
    };
    show(player.element, iconButton(ArrowUp, t("voice.send"), { onclick }), () => URL.revokeObjectURL(url));
  }

  composer.tools.append(button);
  composer.signal.addEventListener("abort", hide);
  void review();
}

/** Shows the elapsed time and the recent volume, from which the customer can tell that the microphone works. */
function createMeter(recording: Recording) {
  const started = performance.now();
  const time = h("span", { role: "timer", dir: "ltr", "aria-label": t("voice.recording") });
  const levels = h("span", { className: "voice-levels" }, ...Array.from({ length: METER_BARS }, () => h("i")));
  function update() {
    time.textContent = `${formatClock((performance.now() - started) / 1000)} / ${formatClock(DURATION_MAX_MS / 1000)}`;
    const oldest = levels.firstElementChild as HTMLElement;
    oldest.style.height = `${Math.sqrt(recording.level()) * 100}%`;
    levels.append(oldest);
  }
  update();
  return { element: h("div", { className: "voice-meter" }, time, levels), update };
}
