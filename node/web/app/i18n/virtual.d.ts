/** The loader of each built-in language, by its tag. See `scripts/catalogs.ts`. */
declare module "virtual:messages" {
  /** Messages by area and key. A build replaces those that have arguments with their syntax tree. */
  export type Areas = Record<
    string,
    Record<string, string | import("@formatjs/icu-messageformat-parser").MessageFormatElement[]>
  >;
  type Language = () => Promise<{
    /** The messages of the first load. */
    first: Areas;
    /** The loader of each lazy area, and `shared` for the others. */
    lazy: Record<string, () => Promise<{ default: Areas }>>;
  }>;
  const languages: { en: Language; [tag: string]: Language };
  export default languages;
}
