import { isEqual, isRecord } from "@/forms/values";

/** Parts of the policy, their items, and the settings of an item. A deeper merge could mix two variants of a setting. */
const DEPTH = 3;

/** Applies the edits from `base` to `mine` on top of `theirs`. Where both changed the same setting, `mine` wins. */
export function merge<Value>(base: Value, mine: Value, theirs: Value): { merged: Value; hasConflict: boolean } {
  let hasConflict = false;
  function visit(base: unknown, mine: unknown, theirs: unknown, depth: number): unknown {
    if (isEqual(base, mine) || isEqual(mine, theirs)) return theirs;
    if (isEqual(base, theirs)) return mine;
    if (depth === DEPTH || !isRecord(base) || !isRecord(mine) || !isRecord(theirs)) {
      hasConflict = true;
      return mine;
    }
    const entries = Object.keys({ ...theirs, ...mine }).map((key) => [
      key,
      visit(base[key], mine[key], theirs[key], depth + 1),
    ]);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  }
  const merged = visit(base, mine, theirs, 0) as Value;
  return { merged, hasConflict };
}
