import { describe, expect, test } from "vitest";
import catalog from "../../../i18n/en/bots.json";
import samples from "../../templates/samples.generated.json";
import { connect, insertStep, keepLanguages, removeStep, renameStep } from "./edits";
import {
  attribute,
  conditionExpression,
  mapExpression,
  operatorsOf,
  parseCondition,
  parseMap,
  parseText,
  takesNumber,
  takesValue,
  textExpression,
} from "./expressions";
import { arrange } from "./layout";
import { type Flow, outputsOf, START, toGraph, toResource } from "./model";

const say = { en: "Hi" };
const outline = ({ steps }: Flow) => steps.map((step) => `${step.name}>${outputsOf(step).map(({ target }) => target)}`);

describe("a stored flow", () => {
  test("gets explicit connections and its final handoff", () => {
    const options = [{ value: "x" }, { value: "y", next: "step-1" }];
    const flow = toGraph({
      steps: [
        { say, choose: { options } },
        { name: "step-1", article: {} },
      ],
    });
    expect(outline(flow)).toEqual(["step-2>step-1,step-1,", "step-1>step-3,", "step-3>"]);
    expect(flow.steps.at(-1)).toHaveProperty("handoff");
  });

  test("continues with the following step, not with `next`, if `when` is false", () => {
    const steps = [
      { name: "a", when: "open", say, next: "c" },
      { name: "b", when: "greets", next: "a" },
      { name: "c", end: {} },
    ];
    expect(outline(toGraph({ steps }))).toEqual(["a>step-2,b", "step-2>c", "b>a,c", "c>"]);
  });

  test("keeps only the secrets that it uses", () => {
    const http_request = { url: "'https://secrets.old/' + secrets.a + secrets['b-c']" };
    const flow = toGraph({ steps: [{ http_request }], secrets: { a: "1", "b-c": "2", old: "3" } });
    expect(toResource(flow).secrets).toEqual({ a: "1", "b-c": "2" });
  });
});

describe("editing", () => {
  const flow = toGraph({
    steps: [
      { name: "a", say: { ...say, ja: "やあ" }, next: "c" },
      { name: "b", end: {} },
      { name: "c", branch: [{ when: "open", next: "a" }], next: "b" },
    ],
  });
  const start = { step: START, pointer: "/next" };

  test.each([
    ["insert", insertStep(flow, { step: "a", pointer: "/next" }, { name: "x", article: {} }), "a>x x>c, b> c>a,b"],
    ["insert first", insertStep(flow, start, { name: "x", say }), "x>a a>c b> c>a,b"],
    ["change the start", connect(flow, start, "c"), "c>a,b a>c b>"],
    ["remove the first", removeStep(flow, "a"), "c>c,b b>"],
    ["remove a fork", removeStep(flow, "c"), "a> b>"],
    ["rename", renameStep(flow, "a", "z"), "z>c b> c>z,b"],
  ])("%s", (_, edited, expected) => expect(outline(edited).join(" ")).toBe(expected));

  test("removing a language leaves the original for undo", () => {
    expect(keepLanguages(flow, ["en"]).steps[0]?.say).toEqual(say);
    expect(flow.steps[0]?.say).toHaveProperty("ja");
  });
});

describe("expressions", () => {
  test.each(["", "it's a + b\\", "https://a.test/{{ 注文 }}?k={{ secrets.key }}", "{{ a }}{{ b }}"])(
    "text %j survives",
    (text) => {
      const code = textExpression(text);
      expect(parseText(code)).toBe(text);
      expect(parseMap(mapExpression({ "a, b:": code }))).toEqual({ "a, b:": code });
    },
  );

  test.each(["open", "text", "channel", attribute("text"), attribute("人数")])(
    "conditions on %s survive",
    (subject) => {
      const clauses = operatorsOf(subject).map((operator) => {
        const clause = { subject, operator, value: "" };
        return { ...clause, value: takesNumber(clause) ? "12" : takesValue(clause) ? "it's || open" : "" };
      });
      expect(parseCondition(conditionExpression({ join: "&&", clauses }))).toEqual({ join: "&&", clauses });
    },
  );

  test.each([
    "open || greets && staffed",
    "!(open && staffed)",
    "attributes.a + attributes.b",
    "'a\\nb'",
    "{'a': {'b': 1}}",
  ])("%s stays an expression", (code) => {
    expect(parseCondition(code) ?? parseText(code) ?? parseMap(code)).toBeUndefined();
  });
});

test.each(Object.entries(samples))(
  "the template %s is translated, needs no CEL in conditions, and reads downward",
  (_, sample) => {
    const flow = toGraph(sample as Flow);
    for (const { name } of flow.steps) expect(Object.keys(catalog)).toContain(`template.step.${name}`);
    expect(toGraph(flow)).toEqual(flow);
    for (const { when } of flow.steps.flatMap(({ branch = [] }) => branch))
      expect(parseCondition(when), when).toBeDefined();
    const placements = arrange(flow);
    for (const { box, links } of placements.values()) {
      for (const { target } of links.filter((link) => link.target && !link.isLoop)) {
        expect(placements.get(target)?.box.y).toBeGreaterThan(box.y + box.height);
      }
    }
  },
);

test("lines that fan out get separate lanes, outermost first", () => {
  const names = [..."abcde"];
  const options = names.map((name) => ({ value: name, next: name }));
  const placements = arrange({
    steps: [{ name: "menu", choose: { options } }, ...names.map((name) => ({ name, end: {} }))],
  });
  const [a = 0, b = 0, , d, e] = placements.get("menu")?.links.map(({ runs }) => runs[0]?.y) ?? [];
  expect(a).toBeLessThan(b);
  expect([e, d]).toEqual([a, b]);
  expect(placements.get("b")?.box.y).toBeGreaterThan(b + 10);
});
