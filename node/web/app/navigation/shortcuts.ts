export type KeyPress = Pick<KeyboardEvent, "key" | "code" | "ctrlKey" | "metaKey" | "altKey" | "shiftKey">;

/** Returns whether a key press is a chord such as `e`, `shift+e`, `?` or `mod+k`. `mod` is Ctrl or Command. */
export function matchesChord(chord: string, press: KeyPress): boolean {
  const parts = chord.toLowerCase().split("+");
  const key = parts.pop() ?? "";
  if (parts.includes("mod") !== (press.ctrlKey || press.metaKey) || parts.includes("alt") !== press.altKey)
    return false;
  // Whether a symbol needs Shift depends on the keyboard layout.
  const isSymbol = /^[^a-z0-9]$/.test(key);
  if ((!isSymbol || parts.includes("shift")) && parts.includes("shift") !== press.shiftKey) return false;
  if (press.key.toLowerCase() === key) return true;
  // Option on macOS and non-Latin layouts produce other characters, so fall back to the key's position.
  return !/^[ -~]$/.test(press.key) && press.code.replace(/^(Key|Digit)/, "").toLowerCase() === key;
}

/** Returns the last item whose shortcut `press` completes. A sequence such as `g i` wins over a single chord. */
export function findShortcut<T extends { shortcut?: string }>(
  items: readonly T[],
  press: KeyPress,
  previous?: KeyPress,
): T | undefined {
  const find = (...presses: KeyPress[]) =>
    items.findLast(({ shortcut }) => {
      const chords = shortcut?.split(" ") ?? [];
      return (
        chords.length === presses.length && presses.every((each, index) => matchesChord(chords[index] ?? "", each))
      );
    });
  return (previous && find(previous, press)) ?? find(press);
}
