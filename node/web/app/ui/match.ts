/** How every picker, suggestion and list filter compares what the user types. Case, width and accents do not count. */
import { fold } from "../../widget/fold";

export { fold };

/** Returns whether `typed` occurs anywhere in `text`. */
export const contains = (text: string, typed: string) => fold(text).includes(fold(typed));

/** Returns whether `typed` occurs at the start of a word of `text`. */
export const startsWord = (text: string, typed: string) =>
  contains(` ${text.replaceAll("-", " ")}`, ` ${typed.replaceAll("-", " ")}`);
