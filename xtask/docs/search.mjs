// Checks that searching the built site for common terms leads to the right page.
//
// Usage: node xtask/docs/search.mjs SITE_DIRECTORY

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createContext, runInContext } from "node:vm";

/** The expected page must be among this many results. Each result is a section of a page. */
const TOP_RESULTS = 3;
const EXPECTED_PAGES = {
  SLA: "administrators/sla",
  snooze: "agents/workspace",
  SSO: "administrators/sso",
  GDPR: "administrators/privacy",
  failover: "concepts/high-availability",
  quorum: "concepts/high-availability",
  "knowledge base": "administrators/knowledge-base",
  integration: "administrators/integrations",
  IVR: "administrators/ivr",
  "canned response": "administrators/canned-responses",
  "skills-based routing": "administrators/routing",
  backup: "operators/backup",
};

// Load the site's own search library and index, as a browser does. Their file names contain a hash.
const site = process.argv[2];
const window = createContext({ search: {} });
window.window = window;
for (const prefix of ["elasticlunr", "searchindex"]) {
  const file = readdirSync(site).find((name) => name.startsWith(prefix));
  runInContext(readFileSync(join(site, file), "utf8"), window);
}
const { index, doc_urls, search_options } = window.search;
const searchIndex = window.elasticlunr.Index.load(index);

const terms = Object.entries(EXPECTED_PAGES);
let passed = 0;
for (const [term, page] of terms) {
  const results = searchIndex.search(term, search_options).slice(0, TOP_RESULTS);
  const urls = results.map(({ ref }) => doc_urls[ref]);
  if (urls.some((url) => url.split("#")[0] === `${page}.html`)) passed += 1;
  else console.log(`"${term}" should find ${page}, but finds: ${urls.join(", ") || "nothing"}`);
}
console.log(`${passed} of ${terms.length} search terms find their page`);
process.exitCode = passed === terms.length ? 0 : 1;
