import { expect, test } from "vitest";
import { formatPhone } from "./phone";

test.each([
  ["+819012345678", "+81 90 1234 5678"],
  ["+4915123456789", "+49 1512 3456789"],
  ["+442079460958", "+44 20 7946 0958"],
  ["+4402079460958", "+4402079460958"],
  ["+9991234567", "+9991234567"],
])("%s is shown as %s", (number, shown) => {
  expect(formatPhone(number)).toBe(shown);
});
