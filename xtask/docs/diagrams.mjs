// An mdBook preprocessor that replaces each `mermaid` block with an image, so that the site needs no script to draw it.
//
// Protocol: https://rust-lang.github.io/mdBook/for_developers/preprocessors.html

import { text } from "node:stream/consumers";

/** The default gray has too little contrast on white. */
const LABEL_COLOR = "#27272a";

if (process.argv[2] === "supports") process.exit(0);

// `cargo xtask` installs the package and sets NODE_PATH, which `import` does not search by itself.
const { renderMermaidSVG } = await import(`${process.env.NODE_PATH}/beautiful-mermaid/dist/index.js`);

function drawDiagrams(items) {
  for (const { Chapter } of items.filter((item) => item.Chapter)) {
    Chapter.content = Chapter.content.replace(/^```mermaid\n([^]*?)^```$/gm, (_, source) => {
      // An SVG in an image loads nothing, so the renderer's web font is never requested.
      const image = Buffer.from(renderMermaidSVG(source, { muted: LABEL_COLOR })).toString("base64");
      return `![Diagram](data:image/svg+xml;base64,${image})`;
    });
    drawDiagrams(Chapter.sub_items);
  }
}

const [, book] = JSON.parse(await text(process.stdin));
drawDiagrams(book.items);
process.stdout.write(JSON.stringify(book));
