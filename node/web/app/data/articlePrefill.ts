/** The text with which the page `new?from=message` starts. It is not in the URL, because it can name a customer. */
export const prefill = { text: "" };
