import { expect, type Page } from "@playwright/test";
import { controls } from "./settings";

/** Returns locators and actions for the flow builder. */
export function flowBuilder(page: Page) {
  const { button, field, option } = controls(page);
  const step = (name: string) =>
    page.getByRole("region", { name: "Flow canvas" }).getByRole("group", { name, exact: true });
  const output = (from: string, label = "Next step") => step(from).getByRole("button", { name: `${label}:` });
  const menuItem = (name: string) => page.getByRole("menuitem", { name, exact: true });
  return {
    ...controls(page),
    step,
    output,
    menuItem,
    log: page.getByRole("log", { name: "Test chat" }),
    /** Creates a draft from a tile of the gallery. */
    async create(tile: string | RegExp, name: string) {
      await page.getByRole("link", { name: tile }).click();
      await field("Name").fill(name);
      await button("Create").click();
      await expect(step("Start")).toBeVisible();
    },
    /** Selects a step, which may be outside the visible part of the canvas. */
    async edit(name: string) {
      await step(name).press("Enter");
    },
    async add(kind: string, from: string, label?: string) {
      await output(from, label).click();
      await menuItem(kind).click();
    },
    async choose(label: string, choice: string) {
      await page.getByRole("tabpanel").getByRole("button", { name: label }).click();
      await option(choice).click();
    },
    async say(text: string) {
      await page.getByRole("tab", { name: "Test chat" }).click();
      await field("Write as a customer").fill(text);
      await page.keyboard.press("Enter");
      await expect(field("Write as a customer")).toHaveValue("");
    },
    saved: () => expect(page.getByText("Draft saved")).toBeVisible(),
    async publish() {
      await button("Publish").click();
      // A pending button is disabled only through ARIA.
      await expect(button("Publish")).toHaveAttribute("disabled");
    },
  };
}
