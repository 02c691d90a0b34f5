#!/usr/bin/env bash
# Tiptap's Markdown serializer escapes the underscores of a URL that has no link mark. Its own parser then reads the backslash as part
# of the URL, so saving and loading a document changes the text and creates a link to another address.
#
# Expected:  The text https://example.com/a_b is unchanged after `MarkdownManager.serialize` and `parse`.
# Observed:  The Markdown, the parsed text and the parsed link target are all https://example.com/a\_b, which a browser opens as
#            https://example.com/a/_b. The same URL with a link mark keeps its target.
# Versions:  @tiptap/markdown 3.35.3 with marked 17.0.6 (npm)
# Date:      2026-12-28
# Impact:    URLs break in an editor with `autolink: false`, or in content that is built as JSON. Add link marks before serializing, as
#            node/web/app/composer/serialize.ts does.
# Source:    GitHub Flavored Markdown, "Autolinks (extension)". The same defect was reported for another serializer in
#            https://github.com/ProseMirror/prosemirror-markdown/issues/65.
#
# Requires Node.js 20.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
echo '{}' > package.json
npm install --silent --no-audit --no-fund --ignore-scripts @tiptap/{core,pm,markdown,extension-{document,paragraph,text,link}}@3.35.3 marked@17.0.6
node --input-type=module <<'END'
import { deepStrictEqual } from "node:assert";
import { Document } from "@tiptap/extension-document";
import { Link } from "@tiptap/extension-link";
import { Paragraph } from "@tiptap/extension-paragraph";
import { Text } from "@tiptap/extension-text";
import { MarkdownManager } from "@tiptap/markdown";

const manager = new MarkdownManager({ extensions: [Document, Paragraph, Text, Link] });
const url = "https://example.com/a_b";
const broken = String.raw`https://example.com/a\_b`;

function roundTrip(marks) {
  const markdown = manager.serialize({ type: "doc", content: [{ type: "paragraph", content: [{ type: "text", text: url, marks }] }] });
  const nodes = manager.parse(markdown).content[0].content;
  const [text, href] = [nodes.map((node) => node.text).join(""), nodes[0].marks?.[0].attrs.href];
  console.log(`Markdown: ${markdown}, text: ${text}, link: ${href}, opens: ${href && new URL(href)}`);
  return { markdown, text, href };
}

const changed = "not reproduced: the behavior differs from this script's header";
deepStrictEqual(roundTrip([]), { markdown: broken, text: broken, href: broken }, changed);
deepStrictEqual(roundTrip([{ type: "link", attrs: { href: url } }]).href, url, changed);
END
