import { Mention } from "@tiptap/extension-mention";
import { StarterKit } from "@tiptap/starter-kit";
import { safeUrl } from "@/conversation/links";

/** The formatting that Markdown, and therefore every channel, can carry. */
export const formatting = StarterKit.configure({
  heading: false,
  horizontalRule: false,
  underline: false,
  dropcursor: false,
  gapcursor: false,
  trailingNode: false,
  link: { openOnClick: false, autolink: false, isAllowedUri: (url) => safeUrl(url) !== undefined },
});

/** The mention node without its popup, which `useSuggestions` provides. */
export const mention = Mention.extend({ addProseMirrorPlugins: () => [] });
