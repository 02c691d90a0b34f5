import { ApiError, type Schemas } from "@kaiwa/sdk";
import { queryOptions } from "@tanstack/react-query";
import { api, apiFetch, queryClient, unwrap } from "@/data";

export type PersonalResponse = Schemas["PersonalCannedResponse"];

const PATH = "/v1/me/canned-responses/{response}";

/** The user's own canned responses. Changes from other tabs are not pushed, so a list refetches them when it opens. */
export const personalQuery = queryOptions({
  queryKey: ["personal-canned-responses"],
  async queryFn() {
    try {
      return (await unwrap(api.GET("/v1/me/canned-responses"))).responses;
    } catch (error) {
      // During a rolling upgrade, the request can reach a 1.0 node.
      if (error instanceof ApiError && error.status === 404) return [];
      throw error;
    }
  },
  staleTime: Infinity,
});

export async function savePersonal({ id, ...body }: PersonalResponse): Promise<void> {
  await unwrap(api.PUT(PATH, { params: { path: { response: id } }, body }));
  await queryClient.invalidateQueries(personalQuery);
}

export async function deletePersonal(id: string): Promise<void> {
  await unwrap(api.DELETE(PATH, { params: { path: { response: id } } }));
  await queryClient.invalidateQueries(personalQuery);
}

/** Counts a use of a shared response. The agent can do nothing about a failure, so it is not shown. */
export function countUse(name: string): void {
  api.POST("/v1/canned-responses/{name}/uses", { params: { path: { name } }, body: {} }).catch(() => undefined);
}

/** Stores a file for canned responses. Throws an `ApiError`. */
export async function uploadCannedFile(file: File): Promise<Schemas["CannedFile"]> {
  const headers = { "content-type": "application/octet-stream" };
  const response = await apiFetch("/v1/canned-responses/files", { method: "POST", headers, body: file });
  const { sha256 }: Schemas["CannedFileUpload"] = await response.json();
  return { sha256, name: file.name, bytes: file.size };
}
