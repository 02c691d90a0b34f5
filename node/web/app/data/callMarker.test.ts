import { afterEach, expect, test, vi } from "vitest";

afterEach(() => void vi.unstubAllGlobals());

test.each([
  ["en", "☎ Joined the call"],
  ["ja", "☎ 通話に参加しました"],
])(
  "describes the call marker in %s",
  async (language, expected) => {
    vi.resetModules();
    vi.stubGlobal("navigator", { languages: [language] });
    const { describeCallMarker, describePreview } = await import("./callMarker");
    expect(describeCallMarker("☎")).toBe(expected);
    expect(describeCallMarker("☎ 555 0132")).toBe("☎ 555 0132");
    expect(describePreview({ from: "staff", text: "☎" })).toBe(expected);
    expect(describePreview({ from: "customer", text: "☎" })).toBe("☎");
  },
  30_000,
);
