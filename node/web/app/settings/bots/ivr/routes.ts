/** The link between phone numbers and IVR flows. It is stored in each line's `ivr` setting. */

import type { Schemas } from "@kaiwa/sdk";
import { defaultName } from "@/data/defaultName";

/** A dialed number of a line. Without `number`, it stands for all numbers that have no flow of their own. */
export interface Route {
  line: string;
  number?: string;
}

export interface Line {
  name: string;
  resource: Pick<Schemas["VoiceLine"], "ivr" | "speak_with" | "transcribe_with">;
}

export const routeLabel = ({ line, number }: Route) => number || defaultName("voice_line", line);

/** Removes the punctuation of a typed or pasted phone number. */
export const dialable = (text: string) => text.normalize("NFKC").replace(/[^+\d]/g, "");

/** Returns the numbers that `flow` answers. */
export function routesOf(flow: string, lines: Line[]): Route[] {
  return lines.flatMap(({ name: line, resource: { ivr } }) => [
    ...(ivr?.flow === flow ? [{ line }] : []),
    ...Object.entries(ivr?.numbers ?? {}).flatMap(([number, name]) => (name === flow ? { line, number } : [])),
  ]);
}

/** Returns a line's `ivr` setting in which `flow` answers exactly `routes`. Other flows keep their other numbers. */
export function withRoutes(
  { name, resource: { ivr } }: Line,
  flow: string,
  routes: Route[],
): Schemas["Ivr"] | undefined {
  const own = routes.filter(({ line }) => line === name);
  const numbers = [
    ...Object.entries(ivr?.numbers ?? {}).filter(([, other]) => other !== flow),
    ...own.flatMap(({ number }) => (number ? [[number, flow]] : [])),
  ];
  const kept = ivr?.flow === flow ? undefined : ivr?.flow;
  const next = {
    ...ivr,
    flow: own.some(({ number }) => !number) ? flow : kept,
    numbers: numbers.length ? Object.fromEntries(numbers) : undefined,
  };
  return Object.values(next).some(Boolean) ? next : undefined;
}
