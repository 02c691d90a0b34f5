import { Tokenizer } from "marked";

/** Japanese and Chinese put no space after a URL, so their letters and punctuation end one, as in the widget. */
const URL_END = /[«»\u2000-\u206f\u3000-\u9fff\uff00-\uffef]/;

/** Replaces marked's tokenizer for bare URLs, which reads up to the next space. */
export function bareUrl(this: Tokenizer, source: string) {
  const token = Tokenizer.prototype.url.call(this, source);
  const end = token?.raw.search(URL_END) ?? -1;
  return end < 0 ? token : Tokenizer.prototype.url.call(this, source.slice(0, end));
}
