// Import this only from lazily loaded code, because Bowser is large.

import Bowser from "bowser";

export interface Device {
  /** The browser with its major version, such as `Firefox 128`. */
  browser?: string;
  system?: string;
  type?: "desktop" | "mobile" | "tablet";
}

/** Describes the device behind a `User-Agent` header. */
export function deviceOf(userAgent: string | null | undefined): Device {
  if (!userAgent) return {};
  const { browser, os, platform } = Bowser.parse(userAgent);
  return {
    browser: [browser.name, browser.version?.split(".")[0]].filter(Boolean).join(" ") || undefined,
    // Browsers have frozen the system's version in this header, so it would often be wrong.
    system: os.name,
    type: (["desktop", "mobile", "tablet"] as const).find((type) => type === platform.type),
  };
}

/** Names a browser and its system, such as "Chrome, Android". It is empty if both are unknown. */
export function deviceName(userAgent: string): string {
  const { browser, system } = deviceOf(userAgent);
  // The name must outlast the browser's updates.
  return [browser?.replace(/ \d+$/, ""), system].filter(Boolean).join(", ");
}
