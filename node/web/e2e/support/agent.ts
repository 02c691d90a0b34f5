import { expect, type Page } from "@playwright/test";

/** Returns the controls of the application that tests of presence, failover and calls share. */
export function agentControls(page: Page) {
  const button = (name: string | RegExp) => page.getByRole("button", { name, exact: true });
  const editor = page.locator("[contenteditable=true]");
  return {
    button,
    editor,
    status: button(/^Your status/),
    bell: button(/^Notifications/),
    notifications: page.getByRole("dialog", { name: "Notifications" }),
    offers: page.getByRole("region", { name: "Offers" }),
    transcript: page.getByRole("log", { name: "Messages" }),
    connected: () => expect(page.locator("[data-connection=connected]")).toBeAttached(),
    async chooseStatus(name: string) {
      await button(/^Your status/).click();
      await page.getByRole("menuitemradio", { name, exact: true }).click();
    },
    async send(text: string) {
      await editor.fill(text);
      await editor.press("Enter");
    },
  };
}
