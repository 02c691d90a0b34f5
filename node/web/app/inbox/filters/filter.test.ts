import { expect, test } from "vitest";
import { applyOverrides, diffFilter, readOverrides } from "./filter";

test("overrides can add, change and remove the conditions of a view", () => {
  const view = { status: "open", tag: "vip", sort: "updated" };
  const wanted = { status: "snoozed", channel: "email", sort: "updated" };
  const overrides = diffFilter(view, wanted);
  expect(overrides).toEqual({ status: "snoozed", channel: "email", tag: "" });
  expect(applyOverrides(view, overrides)).toEqual(wanted);
});

test("only filter parameters are read from a URL", () => {
  expect(readOverrides({ priority_min: 7, pin: "3,4", utm_source: "mail" })).toEqual({ priority_min: "7" });
});
