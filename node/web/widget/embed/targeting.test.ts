import { expect, test } from "vitest";
import { matchesPage } from "./targeting";

test.each([
  ["/cart", "/cart/?step=2#top", true],
  ["/cart", "/cart/items", false],
  ["/", "/", true],
  ["/", "/cart", false],
  ["/*", "/", true],
  ["/help/*", "/help", true],
  ["/help/*", "/help/returns/", true],
  ["/help/*", "/helpers", false],
  ["/a.b", "/aXb", false],
  ["/ヘルプ/*", "/ヘルプ/返品", true],
  ["/%E3%81%82", "/あ", true],
  ["/search?*sale=1*", "/search?q=tea&sale=1", true],
  ["/#/cart*", "/#/cart/2", true],
  ["/#/cart*", "/#/home", false],
  ["https://*.example/cart", "/cart", true],
  ["https://shop.example", "/", true],
  ["https://other.example/*", "/cart", false],
])("%s on %s is %s", (pattern, path, expected) => {
  expect(matchesPage(pattern, new URL(path, "https://shop.example"))).toBe(expected);
});
