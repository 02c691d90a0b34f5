import { expect, test } from "vitest";
import { formatPreset, snoozePresets } from "./snoozePresets";

test("no two presets show the same time, on any day of the week", () => {
  for (let day = 10; day < 17; day++) {
    const now = new Date(2027, 0, day, 14);
    const shown = Object.values(snoozePresets(now)).map((at) => formatPreset(at, now));
    expect(shown).toEqual([...new Set(shown)]);
  }
});
