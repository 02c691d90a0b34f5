import { createHmac } from "node:crypto";
import { expect, type Locator, type Page } from "@playwright/test";

export const userMenu = (page: Page) => page.getByRole("button", { name: /^User menu/ });

export const press = (scope: Page | Locator, name: string) => scope.getByRole("button", { name, exact: true }).click();

/** Fills in inputs by their `name` attribute, and presses Enter. */
export async function submit(page: Page, values: Record<string, string>) {
  for (const [name, value] of Object.entries(values)) await page.locator(`input[name=${name}]`).fill(value);
  await page.keyboard.press("Enter");
}

export async function signOut(page: Page) {
  await userMenu(page).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await expect(page.getByText("You have signed out")).toBeVisible();
}

/** Returns the HTTP status with which the server answers the page's session cookie. */
export const sessionStatus = (page: Page) => page.evaluate(async () => (await fetch("/v1/session")).status);

/** Returns the invitation or password reset link in an email. */
export const linkIn = ({ text = "" }: { text?: string }) => /http\S+#(invitation|reset)=\S+/.exec(text)?.[0] ?? "";

/** Computes the TOTP code (RFC 6238) for `offset` time steps from now. */
export function totp(secret: string, offset: number): string {
  const bits = secret
    .replaceAll(" ", "")
    .replace(/./g, (letter) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(letter).toString(2).padStart(5, "0"));
  const key = Buffer.from((bits.match(/.{8}/g) ?? []).map((byte) => Number.parseInt(byte, 2)));
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30_000) + offset));
  const digest = createHmac("sha1", key).update(counter).digest();
  return String((digest.readUInt32BE(digest.readUInt8(19) & 15) & 0x7fffffff) % 1e6).padStart(6, "0");
}

/** Opens a menu and selects one of its items. */
export async function fromMenu(page: Page, menu: string, item: string) {
  await press(page, menu);
  await page.getByRole("menuitem", { name: item }).click();
}

/** Reads a secret or link that a dialog shows once, and closes the dialog. */
export async function readSecret(page: Page, label: string): Promise<string> {
  const field = page.getByRole("dialog").getByRole("textbox", { name: label, exact: true });
  const secret = await field.inputValue();
  await press(page, "Done");
  await expect(field).toBeHidden();
  return secret;
}
