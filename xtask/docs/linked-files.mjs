// An mdBook preprocessor that makes links to files outside docs/ work on the built site.
//
// Pages use ordinary relative links, which work in a repository browser. This script adds each linked file or directory to
// the site as a page under repository/, and points the link at that page.
//
// Protocol: https://rust-lang.github.io/mdBook/for_developers/preprocessors.html

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { basename, dirname, extname, join, relative } from "node:path";
import { text } from "node:stream/consumers";

const IMAGE_TYPES = { ".png": "image/png", ".svg": "image/svg+xml" };
// Matches a relative link. Code is matched first, so that it is left unchanged.
const CODE_OR_LINK = /^ *```[^]*?^ *```|`[^`\n]*`|\]\((?!\w+:)([^\s)#]+)(#[^\s)]*)?\)/gm;

if (process.argv[2] === "supports") process.exit(0);

const [context, book] = JSON.parse(await text(process.stdin));
const root = join(context.root, "..");
/** The paths outside docs/ that pages link to, relative to the repository's root. */
const linked = new Set();

/** Returns the path on the site of the page that shows `file`. */
function pageOf(file) {
  if (file.startsWith("docs/")) return relative("docs", file).replace(/README\.md$/, "index.md");
  return `repository/${file.replace(/\.md$/, "")}.md`;
}

/** Rewrites the links in the Markdown of `file` for the site, and records their targets in `linked`. */
function rewriteLinks(file, markdown) {
  return markdown.replace(CODE_OR_LINK, (match, link, fragment = "") => {
    if (!link) return match;
    const target = join(dirname(file), link).replace(/\/$/, "");
    // The link check reports missing targets.
    if (!existsSync(join(root, target))) return match;
    if (!target.startsWith("docs/")) {
      // mdBook copies images only from docs/.
      const type = IMAGE_TYPES[extname(target)];
      if (type) return `](data:${type};base64,${readFileSync(join(root, target), "base64")})`;
      linked.add(target);
    }
    return `](${relative(dirname(pageOf(file)), pageOf(target))}${fragment})`;
  });
}

/** Returns Markdown that shows a directory, a Markdown file or a text file. */
function render(file) {
  const path = join(root, file);
  if (statSync(path).isDirectory()) {
    const entries = readdirSync(path).map((name) => `- [\`${name}\`](${basename(file)}/${name})`);
    return `# \`${file}/\`\n\n${rewriteLinks(file, entries.join("\n"))}\n`;
  }
  const content = readFileSync(path, "utf8");
  if (file.endsWith(".md")) return rewriteLinks(file, content);
  // mdBook hides lines that start with `#` in blocks marked `rust`, but not in those marked `rs`.
  return `# \`${file}\`\n\n~~~~~~~~${extname(file).slice(1)}\n${content.trimEnd()}\n~~~~~~~~\n`;
}

/** Returns a chapter. The length of `number` is its depth in the sidebar, which shows no numbers. */
function chapter(number, name, path, content, sub_items = []) {
  return { Chapter: { name, content, number, sub_items, path, source_path: path, parent_names: [] } };
}

const chaptersOf = (items) => items.flatMap(({ Chapter }) => (Chapter ? [Chapter, ...chaptersOf(Chapter.sub_items)] : []));
const chapters = chaptersOf(book.items);

// mdBook silently leaves out a page that SUMMARY.md does not list.
const listed = new Set(["SUMMARY.md", ...chapters.map((page) => page.source_path)]);
const unlisted = readdirSync(context.root, { recursive: true }).filter((file) => file.endsWith(".md") && !listed.has(file));
if (unlisted.length > 0) {
  console.error(`Add these pages to docs/SUMMARY.md: ${unlisted.join(", ")}`);
  process.exit(1);
}

for (const page of chapters) page.content = rewriteLinks(`docs/${page.source_path}`, page.content);

// Rendering a file can add to `linked`, and the loop also visits those additions.
const contents = new Map();
for (const file of linked) contents.set(file, render(file));

const files = [...linked].sort();
const index = [
  "# Repository files\n",
  "Copies of the files that this documentation links to.\n",
  ...files.map((file) => `- [\`${file}\`](${relative("repository", pageOf(file))})`),
];
const pages = files.map((file, i) => chapter([0, i], file, pageOf(file), contents.get(file)));
book.items.push(chapter([0], "Repository files", "repository/index.md", index.join("\n"), pages));
process.stdout.write(JSON.stringify(book));
