import { createElement, lazy, Suspense } from "react";

// The numbering plans are large, so they load with the first number. If that fails, numbers stay unformatted.
const PhoneNumber = lazy(async () => {
  const library = await import("./phone").catch(() => undefined);
  return { default: ({ number }: { number: string }) => library?.formatPhone(number) ?? number };
});

interface IdentifierProps {
  children: string;
  /** Breaks an email address that does not fit before its `@` or a dot, instead of at an arbitrary letter. */
  wraps?: boolean;
}

/** A name or an address. If it is a phone number in E.164 format, its digits are grouped as in its country. */
export function Identifier({ children: text, wraps }: IdentifierProps) {
  if (wraps && /^\S+@\S+$/.test(text)) {
    const opportunity = <wbr />;
    const parts = text.split(/(?=[@.])/).flatMap((part) => [opportunity, part]);
    // A browser's translator would take the parts for words.
    return createElement("span", { translate: "no" }, ...parts.slice(1));
  }
  if (!/^\+\d{7,15}$/.test(text)) return text;
  return (
    <Suspense fallback={text}>
      <PhoneNumber number={text} />
    </Suspense>
  );
}
