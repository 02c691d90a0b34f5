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

test("translates what the server writes into a customer's message", async () => {
  vi.resetModules();
  vi.stubGlobal("navigator", { languages: ["ja"] });
  const { describePreview } = await import("./callMarker");
  const preview = (text: string) => describePreview({ from: "customer", text });
  expect(preview("[Joined from 2 parts] Hello")).toBe("［2通を結合］ Hello");
  expect(preview("This email was not imported: the sender is blocked. It is fla")).toMatch(/^このメールは[^a-z]+$/);
  expect(preview("Hello [Joined from 2 parts]")).toBe("Hello [Joined from 2 parts]");
}, 30_000);
