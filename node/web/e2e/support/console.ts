import { expect, type Locator, type Page } from "@playwright/test";
import { expectText } from "./chat";

/** The supervisor's console (`/console`) or the admin console (`/admin`). */
export class ConsolePage {
  readonly page: Page;

  constructor(page: Page) {
    this.page = page;
  }

  /** Returns a form control by its name, which is a JSON pointer in generated forms. */
  field(name: string) {
    return this.page.locator(`[name='${name}']`);
  }

  shows(text: string | RegExp, selector = "main") {
    return expectText(this.page.locator(selector).first(), text);
  }

  /** Clicks the first match that contains `text`, and waits until the page has loaded what it needs. */
  async click(selector: string, text?: string) {
    await this.page.locator(selector, { hasText: text }).first().click();
    await expect(this.page.locator("main").first()).toHaveJSProperty("inert", false);
  }

  async goTo(title: string) {
    await this.page.locator("nav").getByRole("link", { name: title, exact: true }).click();
    await this.shows(title, "main h1");
    await expect(this.page.locator("main").first()).toHaveJSProperty("inert", false);
  }

  press = (label: string) => this.click("main .buttons > button", label);
  openRow = (name: string) => this.click("tbody button", name);
  selectTab = (label: string) => this.click(".tabs button", label);
  closeDialog = () => this.page.keyboard.press("Escape");
  /** Opens the list of unsaved changes to the routing policy. */
  review = () => this.click("#unsaved .primary");

  /** Opens the form for a new item of a page. */
  async create(title: string) {
    await this.goTo(title);
    await this.press("New");
  }

  /** Selects the option whose label starts with `label`. */
  async choose(name: string, label: string) {
    const option = this.field(name).locator("option", { hasText: new RegExp(`^${label}`) });
    await this.field(name).selectOption({ label: await option.first().innerText() });
  }

  async save() {
    await this.press("Save");
    await this.shows("Saved", "#done");
  }

  async confirm() {
    await this.click("dialog .primary");
    await expect(this.page.locator("dialog")).toHaveCount(0);
    await this.shows("Saved", "#done");
  }

  /** Returns the displayed value of each metric in the page's tiles. */
  totals() {
    return metrics(this.page.locator(".tiles"));
  }

  /** Returns the displayed value of each metric in the table row that starts with `name`. */
  row(name: string, within = "main") {
    const has = this.page.locator(":scope > :first-child", { hasText: new RegExp(`^${name}$`) });
    return metrics(this.page.locator(`${within} tbody tr`, { has }));
  }
}

function metrics(container: Locator): Promise<Record<string, string>> {
  return container.first().evaluate((element) => {
    const cells = [...element.querySelectorAll<HTMLElement>("[data-metric]")];
    return Object.fromEntries(cells.map((cell) => [cell.dataset.metric, cell.textContent]));
  });
}
