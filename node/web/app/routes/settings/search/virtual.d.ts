/** Built by `scripts/settings-index.ts`. */
declare module "virtual:settings-index" {
  /** The catalog keys of each page, by the name of its component. A field is its label followed by its hints. */
  const index: Record<
    string,
    {
      fields: [string, ...string[]][];
      text: string[];
      /** The props of its `SchemaForm`s. */
      forms: { schema: string; omit: string[]; only?: string[] }[];
    }
  >;
  export default index;
}
