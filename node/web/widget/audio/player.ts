// The audio player of the widget and the inbox. It depends on the catalogs and components of neither.

import { Pause, Play } from "lucide";
import { addStyles, h, icon, setText } from "../dom";
import css from "./player.css?inline";

const SPEEDS = [1, 1.5, 2];
const SKIP_S = 5;

/** The accessible names of the player and its controls. */
export type PlayerLabels = Record<"name" | "play" | "pause" | "position" | "speed", string>;

export interface Player {
  element: HTMLElement;
  audio: HTMLAudioElement;
  /** Sets or renews the URL. It keeps the position, and does not interrupt the playback. */
  setSource(url: string): void;
}

let playing: HTMLAudioElement | undefined;

/** Formats seconds as `m:ss`. */
export const formatClock = (seconds: number) =>
  `${Math.floor(seconds / 60)}:${String(Math.floor(seconds % 60)).padStart(2, "0")}`;

/** Creates a player in the text color of its parent, and adds its styles to `root`. One player plays at a time. */
export function createPlayer(root: DocumentOrShadowRoot, labels: PlayerLabels): Player {
  addStyles(root, css);
  const audio = h("audio", { preload: "metadata" });
  const [playIcon, pauseIcon] = [icon(Play), icon(Pause)];
  const toggle = h("button", { type: "button", className: "audio-toggle" }, playIcon, pauseIcon);
  const position = h("input", { type: "range", step: "any", "aria-label": labels.position });
  const time = h("span", { className: "audio-time" });
  const speed = h("button", { type: "button", className: "audio-speed", title: labels.speed });

  function update() {
    const { paused, currentTime, playbackRate, error } = audio;
    // A recording without a duration in its header reports an infinite one until it has played to the end.
    const duration = Number.isFinite(audio.duration) ? audio.duration : 0;
    toggle.setAttribute("aria-label", paused ? labels.play : labels.pause);
    toggle.classList.toggle("audio-playing", !paused);
    toggle.disabled = speed.disabled = Boolean(error);
    Object.assign(position, { max: duration, value: currentTime, disabled: !duration });
    position.style.setProperty("--played", `${duration ? (100 * currentTime) / duration : 0}%`);
    position.setAttribute("aria-valuetext", `${formatClock(currentTime)} / ${formatClock(duration)}`);
    setText(time, formatClock(paused && !currentTime ? duration : currentTime));
    setText(speed, `${playbackRate}×`);
    speed.setAttribute("aria-label", `${labels.speed}: ${playbackRate}×`);
  }
  function seek(seconds: number) {
    audio.currentTime = seconds;
    update();
  }

  // A failure to play also fires `error`.
  toggle.onclick = () => (audio.paused ? audio.play().catch(update) : audio.pause());
  position.oninput = () => seek(position.valueAsNumber);
  position.onkeydown = (event) => {
    const direction = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
    if (!direction) return;
    event.preventDefault();
    seek(audio.currentTime + direction * SKIP_S);
  };
  speed.onclick = () => {
    audio.playbackRate = audio.defaultPlaybackRate = SPEEDS.find((one) => one > audio.playbackRate) ?? 1;
  };
  audio.onplay = () => {
    if (playing !== audio) playing?.pause();
    playing = audio;
  };
  for (const type of ["play", "pause", "timeupdate", "durationchange", "ratechange", "error"])
    audio.addEventListener(type, update);
  update();

  const properties = { className: "audio-player", role: "group", dir: "ltr", "aria-label": labels.name };
  return {
    element: h("div", properties, toggle, position, time, speed, audio),
    audio,
    setSource(url) {
      if (!audio.paused) return;
      const { currentTime } = audio;
      audio.src = url;
      if (currentTime) audio.currentTime = currentTime;
    },
  };
}
