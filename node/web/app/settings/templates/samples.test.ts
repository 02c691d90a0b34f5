import { readdirSync, readFileSync } from "node:fs";
import { parse } from "smol-toml";
import { expect, test } from "vitest";

function readSamples(directory: string, kind: string) {
  const url = new URL(`../../../../../ops/${directory}/`, import.meta.url);
  const files = readdirSync(url)
    .filter((file) => file.endsWith(".toml"))
    .sort();
  return Object.fromEntries(
    files.flatMap((file) => {
      const resources = (parse(readFileSync(new URL(file, url), "utf8"))[kind] ?? []) as { name: string }[];
      return resources.map(({ name: _, ...resource }) => [file.replace(".toml", ""), resource]);
    }),
  );
}

const clearSecrets = (key: string, value: object) =>
  key === "secrets" ? Object.fromEntries(Object.keys(value).map((alias) => [alias, ""])) : value;

// The application is built from a copy of this package alone, so it cannot import the samples.
test("the templates match the samples in ops/ (`npm test -- --update` regenerates them)", async () => {
  const samples = { channel: readSamples("channels", "channel"), flow: readSamples("bots", "flow") };
  await expect(`${JSON.stringify(samples, clearSecrets, 2)}\n`).toMatchFileSnapshot("samples.generated.json");
});
