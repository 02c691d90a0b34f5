/** Narrows React Aria's `className`, which may also be a function, to a string. */
export type Styled<Props> = Omit<Props, "className"> & { className?: string };

/** A color with a fixed meaning. `note` is reserved for content that customers never see. */
export type Tone = "neutral" | "accent" | "note" | "success" | "warning" | "danger" | "info";
