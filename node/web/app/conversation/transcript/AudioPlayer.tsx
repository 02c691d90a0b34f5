import { useEffect, useState } from "react";
import { t } from "@/i18n";
import { createPlayer } from "../../../widget/audio/player";

/** Plays a voice message or a recording. The player is the widget's. */
export function AudioPlayer({ url, name, className }: { url: string; name: string; className?: string }) {
  const [player] = useState(() =>
    createPlayer(document, {
      name,
      play: t("audio.play"),
      pause: t("audio.pause"),
      position: t("audio.position"),
      speed: t("audio.speed"),
    }),
  );
  useEffect(() => player.setSource(url), [player, url]);
  // Appending the element again would take the focus from it.
  const mount = (container: HTMLElement | null) => {
    if (container && !container.firstChild) container.append(player.element);
  };
  return <div ref={mount} className={className} />;
}
