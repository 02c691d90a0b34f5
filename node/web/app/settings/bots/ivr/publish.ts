import { ApiError } from "@/data";
import { changeResources, type Item, isEqual, type ResourceChange } from "@/forms";
import { toResource } from "../flow/model";
import { type Draft, deleteDraft, fetchDrafts } from "../queries";
import { withRoutes } from "./routes";

/**
 * Saves an IVR's flow and its phone numbers atomically, and resolves to whether it answers any number.
 * Throws an `ApiError` whose pointers are relative to the draft.
 */
export async function publishIvr(
  name: string,
  { flow, routes = [] }: Draft,
  current: { flow?: Item<"flow">; lines: Item<"voice_line">[] },
  draftVersion: number,
): Promise<boolean> {
  const lines = current.lines.flatMap((line): ResourceChange[] => {
    const resource = { ...line.resource, ivr: withRoutes(line, name, routes) };
    return isEqual(resource, line.resource)
      ? []
      : [{ kind: "voice_line", name: line.name, resource, expected_version: line.version }];
  });
  try {
    await changeResources([
      { kind: "flow", name, resource: toResource(flow), expected_version: current.flow?.version ?? 0 },
      ...lines,
    ]);
  } catch (error) {
    for (const problem of error instanceof ApiError ? error.errors : []) {
      const inFlow = /^\/changes\/0\/resource(.*)/.exec(problem.pointer);
      problem.pointer = inFlow ? `/flow${inFlow[1]}` : "";
    }
    throw error;
  }
  // A draft that another user has edited in the meantime is kept.
  if ((await fetchDrafts()).some((draft) => draft.name === name && draft.version === draftVersion))
    await deleteDraft(name);
  return routes.length > 0;
}
