import { image } from "@/conversation/drafts/extensions";
import { loadFile } from "@/conversation/drafts/files";

/** The image node, with a preview of its staged file. */
export const stagedImage = image.extend({
  addNodeView:
    () =>
    ({ node }) => {
      const dom = Object.assign(document.createElement("img"), { alt: node.attrs.name });
      const loaded = loadFile(node.attrs.id).then((file) => {
        if (file) dom.src = URL.createObjectURL(file);
      }, console.warn);
      return { dom, destroy: () => void loaded.then(() => URL.revokeObjectURL(dom.src)) };
    },
});
