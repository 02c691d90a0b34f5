import { parse } from "@formatjs/icu-messageformat-parser";

/** Downloads the operator's translation of the application, and returns a function that finds a message in it. */
export async function loadAdded(language: string) {
  const response = await fetch(`/web/translations/app/${language}.json`);
  const messages: Record<string, string> = await response.json();
  const trees = new Map<string, ReturnType<typeof parse>>();
  return (key: string) => {
    const message = messages[key];
    if (message?.includes("{") && !trees.has(key)) trees.set(key, parse(message, { ignoreTag: true }));
    return trees.get(key) ?? message;
  };
}
