import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { installer } from "./installer";

test("the installer writes files verbatim, and leaves standard input to its commands", () => {
  const content = "$HOME `date` 'a' \\\nEND_OF_FILE\nlast\n";
  const script = installer({ packages: [], files: [{ name: "a.cfg", path: "", content }], commands: ["cat a.cfg -"] });
  expect(execFileSync("bash", ["-c", script], { input: "secret", encoding: "utf8" })).toBe(`${content}secret`);
});
