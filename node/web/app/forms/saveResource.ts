import { ApiError } from "@/data";
import { t } from "@/i18n";
import { changeResources, fetchResourceList, type ResourceChange } from "./resources";
import type { StagedSecrets } from "./SecretField";
import { requiredHosts } from "./secretHosts";
import { isConflict } from "./useForm";
import { isRecord, uniqueName } from "./values";

/**
 * Saves a resource, the secrets that were typed into its form and its display name, atomically.
 * Throws an `ApiError` whose pointers are relative to `{name, resource}`.
 */
export async function saveResource(
  change: ResourceChange,
  staged: StagedSecrets,
  names: ResourceChange[] = [],
): Promise<void> {
  const stored = staged.size ? await fetchResourceList("secret") : [];
  const secrets: ResourceChange[] = [];
  const secretPointers: string[] = [];

  function nameSecrets(value: unknown, pointer: string): unknown {
    if (Array.isArray(value)) return value.map((item, index) => nameSecrets(item, `${pointer}/${index}`));
    if (isRecord(value)) {
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [key, nameSecrets(item, `${pointer}/${key}`)]),
      );
    }
    const secret = typeof value === "string" && staged.get(value);
    if (!secret) return value;
    const taken = [...stored, ...secrets].map(({ name }) => name);
    const name = uniqueName(`${change.name} ${secret.label}`, taken);
    // Rotating a secret must not lift the limit on where it may be sent.
    const hosts =
      requiredHosts(change.resource, pointer) ?? stored.find(({ name }) => name === secret.replaces)?.resource.hosts;
    secrets.push({ kind: "secret", name, resource: { value: secret.value, hosts }, expected_version: 0 });
    secretPointers.push(pointer);
    return name;
  }

  const resource = nameSecrets(change.resource, "/resource");
  try {
    await changeResources([{ ...change, resource }, ...secrets, ...names]);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (isConflict(error) && change.expected_version === 0) {
      throw new ApiError({ code: "already_exists", errors: [{ pointer: "/name", detail: t("settings.nameTaken") }] });
    }
    for (const problem of error.errors) {
      const [, index, rest = ""] = /^\/changes\/(\d+)(.*)/.exec(problem.pointer) ?? [];
      problem.pointer = secretPointers[Number(index) - 1] ?? rest;
    }
    throw error;
  }
}
