/** Enough characters to recognize typed text, even with a space after each of them. */
const LENGTH = 16;
const NODES_MAX = 32;
const BLOCK = ":not(a, b, bdi, code, em, font, i, kbd, mark, s, small, span, strong, sub, sup, tspan, u)";

/** Animated previews put each character in a block of its own. */
function formOneWord(first: Text, second: Text): boolean {
  if (first.length === 1 && second.length === 1) return true;
  return first.parentElement?.closest(BLOCK) === second.parentElement?.closest(BLOCK);
}

function read(start: Text, step: "previousNode" | "nextNode"): string {
  const walker = document.createTreeWalker(start.getRootNode(), NodeFilter.SHOW_TEXT);
  walker.currentNode = start;
  let [text, last] = ["", start];
  for (let count = 0; count < NODES_MAX && text.length < LENGTH && walker[step](); count++) {
    const node = walker.currentNode as Text;
    const gap = formOneWord(last, node) ? "" : " ";
    const data = node.data.replace(/\s+/g, " ");
    text = step === "nextNode" ? text + gap + data.slice(0, LENGTH) : data.slice(-LENGTH) + gap + text;
    text = text.replace(/ +/g, " ");
    last = node;
  }
  return text;
}

/** Returns the text around a text node, because markup can split a word, as in highlighted search results. */
export const neighborsOf = (node: Text) => ({ before: read(node, "previousNode"), after: read(node, "nextNode") });
