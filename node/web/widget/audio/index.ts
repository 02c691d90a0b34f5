import { t } from "../i18n";
import { createPlayer } from "./player";

/** Creates a player in the widget's language. */
export const widgetPlayer = (root: ShadowRoot, name: string) =>
  createPlayer(root, {
    name,
    play: t("audio.play"),
    pause: t("audio.pause"),
    position: t("audio.position"),
    speed: t("audio.speed"),
  });
