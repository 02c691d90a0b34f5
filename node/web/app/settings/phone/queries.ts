import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, keys, unwrap } from "@/data";
import { editPath, inWorkspace, type Scope } from "@/forms";

export type Line = Schemas["VoiceLine"];
export interface LineProps {
  form: Scope<Line>;
}

export const LIST_PATH = "/settings/phone-lines";
export const setupPath = (name: string, step: "install" | "test") => `${editPath(LIST_PATH, name)}&setup=${step}`;

const LINE = "/v1/admin/tenants/{tenant}/voice-lines/{name}";

export function useLineHealth(name: string, intervalMs = 3000) {
  return useQuery({
    // It is not below `keys.settings`, because a save would then wait for the probe of an unreachable bridge.
    queryKey: ["line-health", name],
    queryFn: () => unwrap(api.GET(`${LINE}/health`, inWorkspace({ name }))),
    refetchInterval: intervalMs,
    staleTime: 0,
  });
}

export function useConfiguration(name: string) {
  return useQuery({
    queryKey: [...keys.settings, "line-configuration", name],
    queryFn: () => unwrap(api.GET(`${LINE}/configuration`, inWorkspace({ name }))),
    gcTime: 0,
  });
}

export const placeTestCall = (name: string, to: string) =>
  unwrap(api.POST(`${LINE}/test-call`, { ...inWorkspace({ name }), body: { to } }));

/** Speaks a text with the provider and the voice of a line, which need not be saved. */
export function synthesize(line: Line, text: string, language = ""): Promise<Blob> {
  const body = { provider: line.speak_with ?? "", voice: line.ivr?.voices?.[language] ?? line.voice, text };
  return unwrap(api.POST("/v1/admin/tenants/{tenant}/speech/try", { ...inWorkspace(), body, parseAs: "blob" }));
}
