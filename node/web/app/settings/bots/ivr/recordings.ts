import { useQuery } from "@tanstack/react-query";
import { api, displayName, keys, unwrap, useDirectory } from "@/data";
import { inWorkspace, refreshSettings } from "@/forms";

const RECORDING = "/v1/admin/tenants/{tenant}/ivr-recordings/{name}";
export const RECORDING_MAX_MS = 120_000;

export const RECORDING_KIND = "ivr_recording";
export const recordingLabel = (name: string) => displayName(RECORDING_KIND, name);

/** Lists the recordings, and renders again when {@link recordingLabel} changes. */
export function useRecordings() {
  useDirectory();
  return useQuery({
    queryKey: [...keys.settings, "ivr-recordings"],
    queryFn: async () => (await unwrap(api.GET("/v1/admin/tenants/{tenant}/ivr-recordings", inWorkspace()))).recordings,
    staleTime: 0,
  });
}

export async function fetchRecording(name: string): Promise<Blob> {
  const { data } = await unwrap(api.GET(RECORDING, inWorkspace({ name })));
  return new Blob([Uint8Array.from(atob(data), (character) => character.charCodeAt(0))], { type: "audio/wav" });
}

export async function saveRecording(name: string, wav: Blob): Promise<void> {
  const data = btoa(Array.from(new Uint8Array(await wav.arrayBuffer()), (byte) => String.fromCharCode(byte)).join(""));
  await unwrap(api.PUT(RECORDING, { ...inWorkspace({ name }), body: { data } }));
  await refreshSettings();
}

export const deleteRecording = (name: string) => unwrap(api.DELETE(RECORDING, inWorkspace({ name })));
