import { CircleStop, Play } from "lucide-react";
import { useCallback, useEffect, useRef, useState } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { IconButton, toast } from "@/ui";

type Clip = () => Promise<Blob>;

/** The page's latest playback. Starting another one stops it. */
let latest: AbortController | undefined;

async function playToEnd(clip: Blob, signal: AbortSignal): Promise<void> {
  const audio = new Audio(URL.createObjectURL(clip));
  try {
    await new Promise((resolve, reject) => {
      audio.onended = signal.onabort = resolve;
      audio.onerror = reject;
      audio.play().catch(reject);
    });
  } catch {
    toast.error(t("settings.playback.failed"));
  }
  audio.pause();
  URL.revokeObjectURL(audio.src);
}

/** Plays clips in order, until `stop` is called or the component unmounts. A clip that fails is reported and skipped. */
export function usePlayback() {
  const own = useRef<AbortController>(undefined);
  const [isPlaying, setPlaying] = useState(false);
  const stop = useCallback(() => {
    own.current?.abort();
    setPlaying(false);
  }, []);
  useEffect(() => stop, [stop]);
  async function play(clips: Clip[]) {
    latest?.abort();
    latest = own.current = new AbortController();
    const { signal } = latest;
    setPlaying(true);
    for (const load of clips) {
      const clip = await load().catch((error) => void (signal.aborted || toast.error(errorMessage(error))));
      if (clip && !signal.aborted) await playToEnd(clip, signal);
      if (signal.aborted) break;
    }
    if (own.current.signal === signal) setPlaying(false);
  }
  return { isPlaying, play, stop };
}

/** Plays and stops one clip. It is disabled without `load`. */
export function PlayButton({ label, load }: { label: string; load?: Clip }) {
  const { isPlaying, play, stop } = usePlayback();
  return (
    <IconButton
      variant="secondary"
      icon={isPlaying ? CircleStop : Play}
      label={isPlaying ? t("settings.playback.stop") : label}
      isDisabled={!load && !isPlaying}
      onPress={() => (isPlaying ? stop() : load && play([load]))}
    />
  );
}
