// Tests that the pages show the year of a date unless it is the current one.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";

const source = await readFile(new URL("../../node/web/assets/parts.js", import.meta.url), "utf8");
const { moment } = await import(`data:text/javascript;base64,${Buffer.from(source).toString("base64")}`);

const thisYear = new Date().getFullYear();
for (const language of ["en", "ja"]) {
  for (const year of [thisYear - 1, thisYear, thisYear + 1]) {
    const shown = moment(new Date(year, 5, 15, 12).getTime(), language);
    assert.equal(shown.includes(String(year)), year !== thisYear, shown);
  }
}
console.log("dates in other years show their year");
