// Red is left out because it means urgent or failed.
const SCALES = ["iris", "blue", "green", "orange", "lime", "plum"];

/** Returns a background and a text color that are always the same for a name, or gray if there is none. */
export function colorsFor(name?: string | null): { background: string; color: string } {
  const hash = [...(name ?? "")].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 9973, 0);
  const scale = name ? SCALES[hash % SCALES.length] : "slate";
  return { background: `var(--${scale}-4)`, color: `color-mix(in srgb, var(--${scale}-11), var(--${scale}-12))` };
}
