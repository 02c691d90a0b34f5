import { CHROMIUM, expect, test } from "./support";

test("Chromium finds the application installable", async ({ playwright, directory, cluster }) => {
  // Neither the headless shell nor an incognito context can install applications.
  const context = await playwright.chromium.launchPersistentContext(directory, { executablePath: CHROMIUM });
  try {
    const page = await context.newPage();
    await page.goto(`${cluster.running.url}/sign-in`);
    const devtools = await context.newCDPSession(page);
    expect(await devtools.send("Page.getInstallabilityErrors")).toEqual({ installabilityErrors: [] });
  } finally {
    await context.close();
  }
});
