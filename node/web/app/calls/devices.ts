import { type RefObject, useEffect, useState } from "react";
import { create } from "zustand";
import { persist } from "zustand/middleware";

const STORAGE_KEY = "kaiwa:audio-settings";
/** The device ID that follows the operating system's choice. */
export const DEFAULT_DEVICE = "default";

/** The audio settings of this browser. Devices are given by their IDs. */
export const useAudioSettings = create(
  persist(() => ({ microphone: DEFAULT_DEVICE, speaker: DEFAULT_DEVICE, processing: true }), { name: STORAGE_KEY }),
);
addEventListener("storage", ({ key }) => key === STORAGE_KEY && useAudioSettings.persist.rehydrate());

export const canChooseSpeaker = "setSinkId" in HTMLMediaElement.prototype;

export function stopTracks(stream: MediaStream | undefined): void {
  for (const track of stream?.getTracks() ?? []) track.stop();
}

/** Opens the chosen microphone, or the default one if that is unplugged. Rejects if access is denied. */
export async function openMicrophone(video: MediaStreamConstraints["video"] = false): Promise<MediaStream> {
  const { microphone, processing } = useAudioSettings.getState();
  const audio = { echoCancellation: processing, noiseSuppression: processing, autoGainControl: processing };
  const open = (deviceId?: ConstrainDOMString) =>
    navigator.mediaDevices.getUserMedia({ audio: { ...audio, deviceId }, video });
  return microphone === DEFAULT_DEVICE ? open() : open({ exact: microphone }).catch(() => open());
}

/** Returns the connected devices. Browsers name them only after `stream` was granted. */
export function useDevices(stream: MediaStream | undefined): MediaDeviceInfo[] {
  const [devices, setDevices] = useState<MediaDeviceInfo[]>([]);
  useEffect(() => {
    if (!stream) return;
    const list = () => navigator.mediaDevices.enumerateDevices().then(setDevices);
    void list();
    navigator.mediaDevices.addEventListener("devicechange", list);
    return () => navigator.mediaDevices.removeEventListener("devicechange", list);
  }, [stream]);
  return devices;
}

/** Sends a media element's audio to the chosen speaker, or to the default one while that is unplugged. */
export function useSpeaker(media: RefObject<HTMLMediaElement | null>, microphone: MediaStream | undefined): void {
  const { speaker } = useAudioSettings();
  const sink = useDevices(microphone).some(({ deviceId }) => deviceId === speaker) ? speaker : "";
  useEffect(() => {
    if (canChooseSpeaker)
      media.current?.setSinkId(sink).catch((error) => console.warn("failed to set the speaker", error));
  }, [media, sink]);
}
