import { expect, test } from "vitest";
import { removeStep, renameStep } from "../flow/edits";
import { parseText, textExpression } from "../flow/expressions";
import { outputsOf, toGraph, variablesOf } from "../flow/model";
import { routesOf, withRoutes } from "./routes";
import { encodeWav } from "./wav";

test("moving an IVR to other numbers leaves other IVRs and the line's voices alone", () => {
  const voices = { ja: "nova" };
  const line = { name: "main", resource: { ivr: { flow: "a", numbers: { "+1": "a", "+2": "b", "+3": "b" }, voices } } };
  expect(routesOf("a", [line])).toEqual([{ line: "main" }, { line: "main", number: "+1" }]);
  expect(withRoutes(line, "a", [{ line: "main", number: "+3" }, { line: "other" }])).toEqual({
    numbers: { "+2": "b", "+3": "a" },
    voices,
  });
  expect(withRoutes(line, "c", [])).toEqual(line.resource.ivr);
  expect(withRoutes({ name: "main", resource: { ivr: { flow: "a" } } }, "a", [])).toBeUndefined();
});

test("a stored IVR keeps its behavior as a graph", () => {
  const { steps } = toGraph({
    voice: true,
    steps: [
      { name: "check", check_queue: {} },
      { name: "notice", when: "open", play: { en: "notice" } },
      { name: "menu", choose: { options: [{ value: "a", key: "9" }, { value: "b" }] } },
      { name: "mail", voicemail: {} },
    ],
  });
  expect(steps).toMatchObject([
    { next: "notice", check_queue: { on_closed: "notice" } },
    { branch: [{ when: "open" }] },
    { play: { en: "notice" }, next: "menu" },
    { choose: { options: [{ key: "9" }, { key: "2" }] } },
    { name: "mail" },
  ]);
});

test("edits follow the connections of call steps", () => {
  const flow = toGraph({
    voice: true,
    steps: [
      { name: "ask", ask: { save_to: "id" }, input: { on_no_input: "x", on_invalid: "x" } },
      { name: "back", callback: { on_failure: "x" } },
      { name: "x", end: {} },
    ],
  });
  expect(
    renameStep(flow, "x", "y")
      .steps.flatMap(outputsOf)
      .map(({ target }) => target),
  ).toEqual(["back", "y", "y", "y"]);
  expect(JSON.stringify(removeStep(flow, "x"))).not.toContain("on_");
});

test("sensitive digits are available only to requests", () => {
  expect(variablesOf({ steps: [{ name: "a", ask: { save_to: "pin" }, input: { sensitive: true } }] })).toEqual([]);
  expect(textExpression("pin={{ sensitive.pin }}")).toBe("'pin=' + sensitive.pin");
  expect(parseText("'pin=' + sensitive.pin")).toBe("pin={{ sensitive.pin }}");
});

test("audio is mixed to mono, and clipped instead of wrapping around", () => {
  const wav = encodeWav([Float32Array.of(1, 2, -2), Float32Array.of(0, 2, -2)]);
  expect([...new Int16Array(wav.buffer, 44)]).toEqual([16_384, 32_767, -32_767]);
});
