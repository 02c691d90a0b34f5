import { expect, type Locator, type Page } from "@playwright/test";
import type { Reply } from "./network";
import { checkScreen } from "./screen";
import type { Workspace } from "./workspace";

declare global {
  interface Window {
    /** The widget's command queue. */
    kaiwa: { push(...commands: unknown[][]): unknown };
  }
}

export const RICH = "application/vnd.kaiwa.rich+json";

/** Waits until the rendered text of `locator` contains `text`. Hidden descendants do not count. */
export function expectText(locator: Locator, text: string | RegExp, timeout = 30_000) {
  return expect(locator).toContainText(text, { useInnerText: true, timeout });
}

/** Like `checkScreen`, for the customer's pages: also finds clipped text and covered controls, down to 360 px. */
export function checkPage(page: Page, name: string) {
  const sizes = [
    { width: 1200, height: 900 },
    { width: 360, height: 780 },
  ];
  return checkScreen(page, name, { sizes, strictLayout: true });
}

/** Returns a third-party page that embeds a widget, under the strictest Content Security Policy that it supports. */
export function shopPage(
  workspace: Workspace,
  { widget = "shop", from = workspace.url, lang = "en", dir = "ltr" } = {},
): Reply {
  const nodes = workspace.cluster.nodes.map(({ url }) => url).join(" ");
  const sockets = nodes.replaceAll("http", "ws");
  return {
    headers: {
      "content-security-policy": `default-src 'none'; script-src ${nodes}; connect-src ${nodes} ${sockets}; media-src ${nodes} blob:; img-src 'self' ${nodes}`,
    },
    body: `<!doctype html><html lang="${lang}" dir="${dir}">
      <meta name="viewport" content="width=device-width, initial-scale=1"><title>Shop</title><h1>Shop</h1>
      <script async src="${from}/widget.js" data-widget="${workspace.id}/${widget}"></script>`,
  };
}

/** The customer's chat, in the widget or on `/chat`. */
export class CustomerChat {
  readonly page: Page;
  readonly launcher: Locator;
  /** The button of the home screen that leads to the pre-chat form. */
  readonly newChat: Locator;
  readonly firstMessage: Locator;
  readonly startButton: Locator;
  readonly input: Locator;
  readonly transcript: Locator;

  /** Opens a page that embeds the widget, and waits until the widget has loaded. */
  static async visit(page: Page, url: string) {
    await page.goto(url);
    const chat = new CustomerChat(page);
    await chat.loaded();
    return chat;
  }

  constructor(page: Page) {
    this.page = page;
    this.launcher = page.locator("#bubble");
    this.newChat = page.locator("#new-chat");
    this.firstMessage = page.locator("#start-text");
    this.startButton = page.locator("#start-form .primary");
    this.input = page.locator("#text");
    this.transcript = page.locator("#entries");
  }

  loaded() {
    return expect(this.launcher).toHaveAttribute("aria-label", /./);
  }

  /** Calls the widget's JavaScript API. */
  async command(...command: unknown[]) {
    await this.loaded();
    await this.page.evaluate((words) => void window.kaiwa.push(words), command);
  }

  /** Goes from the home screen to the pre-chat form, unless that is already shown. */
  async openForm() {
    await expect(this.newChat.or(this.firstMessage)).toBeVisible();
    if (await this.newChat.isVisible()) await this.newChat.click();
    await expect(this.firstMessage).toBeVisible();
  }

  /** Submits the pre-chat form. */
  async start(text: string) {
    await this.openForm();
    await this.firstMessage.fill(text);
    await this.startButton.click();
  }

  async send(text: string) {
    await this.input.fill(text);
    await this.input.press("Enter");
  }

  /** Selects an item of the conversation's menu. */
  async menu(name: string) {
    await this.page.locator("#menu").click();
    await this.page.getByRole("menuitem", { name }).click();
  }

  async end() {
    await this.page.locator("#menu").click();
    await this.page.locator("#end").click();
    await this.page.locator("#end-form .primary").click();
  }

  async rate(stars: number, comment = "") {
    await this.page.locator(`#rating [value="${stars}"]`).check();
    await this.page.locator("#comment").fill(comment);
    await this.page.locator("#rating .primary").click();
  }

  shows(text: string | RegExp, selector = "#page") {
    // The widget comes after any element of the host page that has the same ID.
    return expectText(this.page.locator(selector).last(), text);
  }
}
