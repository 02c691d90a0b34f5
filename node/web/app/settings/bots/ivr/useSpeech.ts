import { useResourceList } from "@/forms";
import { synthesize } from "../../phone/queries";
import { useEditor } from "../builder/store";

/** Returns a function that speaks a text as the IVR's line would, or `undefined` if that line has no text-to-speech. */
export function useSpeech() {
  const {
    draft: { routes = [] },
    canEdit,
  } = useEditor();
  const line = useResourceList("voice_line").data?.find(
    ({ name, resource }) => resource.speak_with && (!routes.length || routes.some((route) => route.line === name)),
  );
  if (!line || !canEdit) return undefined;
  return (text: string, language: string) => synthesize(line.resource, text, language);
}
