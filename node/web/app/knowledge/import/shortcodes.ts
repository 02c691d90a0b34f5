/** Matches code first, so that an example of a shortcode stays as it is. */
const CODE_OR_SHORTCODE = /```[\s\S]*?```|`[^`\n]+`|\{\{[<%]\s*(\/?) *([\w-]+)(.*?)[>%]\}\}/g;
const CALLOUTS = ["alert", "callout", "hint", "note", "notice"];

/** Replaces Hugo's shortcodes for links, figures and callouts with Markdown or HTML. Others are kept. */
export function expandShortcodes(source: string): string {
  return source.replace(CODE_OR_SHORTCODE, (whole, slash: string, name: string, values: string) => {
    const value = (key: string) => new RegExp(`${key}"([^"]*)"`).exec(values)?.[1];
    if (name === "ref" || name === "relref") return value("") ?? whole;
    if (name === "figure" && value("src=")) {
      const caption = value("caption=") ?? value("title=") ?? "";
      return `<img src="${value("src=")}" alt="${value("alt=") ?? ""}">\n\n${caption}`;
    }
    // Without a closing tag, the text is in the parameters.
    if (!CALLOUTS.includes(name) || !source.includes(`/${name}`)) return whole;
    return `\n<${slash}blockquote>\n\n${value("title=") ?? ""}\n\n`;
  });
}
