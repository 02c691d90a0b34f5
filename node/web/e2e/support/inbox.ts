import type { Page } from "@playwright/test";
import { agentControls } from "./agent";
import { conversationPane } from "./conversation";

/** Returns the whole inbox, for tests that follow an agent from an offer to a reply. */
export function agentInbox(page: Page) {
  const { offers, button, status } = agentControls(page);
  const rows = page.getByRole("list", { name: "Conversations", exact: true }).getByRole("link");
  return {
    ...conversationPane(page),
    offers,
    status,
    rows,
    panel: page.getByRole("complementary", { name: "Conversation details" }),
    goOnline: () => button("Go online").first().click(),
    accept: () => offers.getByRole("button", { name: "Accept" }).click({ timeout: 30_000 }),
    /** Opens any view, through the menu of the folded views. */
    async openView(name: string) {
      await page.getByRole("button", { name: "More views" }).click();
      await page.getByRole("dialog", { name: "Views" }).getByRole("link", { name }).click();
      await page.getByRole("dialog", { name: "Views" }).waitFor({ state: "detached" });
    },
    select: (text: string) => rows.filter({ hasText: text }).click(),
  };
}
