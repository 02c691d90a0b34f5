/**
 * Builds the module `virtual:settings-index`, which lists the catalog keys of each page's fields and other text.
 *
 * It follows each page's component through the declarations that it uses, so a new field is searchable as soon as a
 * page renders it with `label={t("…")}`. The index holds only keys, and so serves every language.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { type Plugin, parseSync } from "vite";

const ID = "virtual:settings-index";
const APP = fileURLToPath(new URL("../app", import.meta.url));
/** The files that name pages as `import("FILE"), "EXPORT"`. */
const TABLES = ["routes/settings/pages.ts", "knowledge/pages.ts", "router.ts"];
/** The pages of `router.ts` that are settings. */
const ROUTED = /^@\/account\//;
/** Code that is the same on every page, or that belongs to the inbox. Account lists personal canned responses. */
const SHARED =
  /^(ui|data|i18n|navigation|forms|charts|conditions|conversation|composer|contacts|profile)[\\/](?!canned)/;
/** Test panels and the steps of a flow. Their inputs are not settings that the search could open. */
const NOT_SETTINGS = /Test|Preview|DryRun|Bench|[\\/](builder|inspector)[\\/]/;
/** A label whose template stands for more keys than this would also name unrelated messages. */
const VARIANTS_MAX = 6;
/** The number of pages above which a label, such as "Name", identifies none of them. */
const FIELD_PAGES_MAX = 4;
const TEXT_PAGES_MAX = 2;

// biome-ignore lint/suspicious/noExplicitAny: the walk reads a few properties of many kinds of ESTree nodes.
type Node = any;
type Reference = { file: string; name: string };
interface Module {
  declarations: Map<string, Node>;
  /** Imports and re-exports, by the name that they have in this module. */
  links: Map<string, Reference>;
  /** The files of `export *`. */
  stars: string[];
}
interface Found {
  /** The keys of each label's hints and options. */
  fields: Map<string, string[]>;
  text: Set<string>;
  /** The API schemas from which the page generates fields, each with the fields that it leaves out or shows only. */
  forms: { schema: string; omit: string[]; only?: string[] }[];
}

/** Calls `visit` for each node, with the nodes around it. */
function walk(node: Node, visit: (node: Node, parents: Node[]) => void, parents: Node[] = []): void {
  if (!node || typeof node !== "object") return;
  if (node.type) visit(node, parents);
  const path = node.type ? [...parents, node] : parents;
  for (const child of Object.values(node)) walk(child, visit, path);
}

function resolve(source: string, from: string): string | undefined {
  if (!/^(\.|@\/)/.test(source)) return undefined;
  const path = source.startsWith("@/") ? join(APP, source.slice(2)) : join(dirname(from), source);
  return [".tsx", ".ts", "/index.ts"].map((end) => join(path + end)).find(existsSync);
}

function parse(file: string): Module {
  const module: Module = { declarations: new Map(), links: new Map(), stars: [] };
  for (const statement of parseSync(file, readFileSync(file, "utf8")).program.body as Node[]) {
    const source = statement.source && resolve(statement.source.value, file);
    if (source && statement.type === "ExportAllDeclaration") module.stars.push(source);
    for (const { imported, exported, local } of source ? (statement.specifiers ?? []) : []) {
      module.links.set((exported ?? local).name, { file: source, name: (imported ?? local).name });
    }
    const declaration = statement.declaration ?? statement;
    for (const one of declaration.declarations ?? [declaration]) {
      if (one.id?.name) module.declarations.set(one.id.name, one);
    }
  }
  return module;
}

/** Returns the export that a call such as `lazyPage(() => import("./Page"), "Page")` loads. */
function lazyExport(call: Node, file: string): (Reference & { source: string }) | undefined {
  const [load, name] = call.type === "CallExpression" ? call.arguments : [];
  if (load?.type !== "ArrowFunctionExpression" || typeof name?.value !== "string") return undefined;
  let source = "";
  walk(load, (node) => {
    if (node.type === "ImportExpression") source = node.source.value;
  });
  const target = resolve(source, file);
  return target ? { file: target, name: name.value, source } : undefined;
}

/** Returns the keys of the messages that have no arguments, each with whether it is a label rather than a sentence. */
function readKeys(): Map<string, boolean> {
  const directory = join(APP, "i18n/en");
  const files = readdirSync(directory).filter((name) => name.endsWith(".json"));
  return new Map(
    files.flatMap((name) =>
      Object.entries<string>(JSON.parse(readFileSync(join(directory, name), "utf8")))
        .filter(([, message]) => !message.includes("{"))
        .map(([key, message]): [string, boolean] => [`${name.replace(".json", "")}.${key}`, !message.endsWith(".")]),
    ),
  );
}

function buildIndex() {
  const keys = readKeys();
  const allKeys = [...keys.keys()];
  const modules = new Map<string, Module>();
  const moduleOf = (file: string) => modules.get(file) ?? (modules.set(file, parse(file)).get(file) as Module);
  const known = (...candidates: string[]) => candidates.filter((key) => keys.has(key));
  const below = (prefix: string) => allKeys.filter((key) => key.startsWith(prefix));

  /** Returns the keys that an expression names. A template stands for all keys that differ in its variables. */
  function keysIn(expression: Node): string[] {
    const found: string[] = [];
    walk(expression, ({ type, value, quasis }) => {
      if (type === "Literal") found.push(...known(value));
      if (type !== "TemplateLiteral" || !/^\w+\.[\w.]+$/.test(quasis[0].value.raw)) return;
      const parts = quasis.map(({ value }: Node) => value.raw.replace(/\W/g, "\\$&"));
      const pattern = new RegExp(`^${parts.join("[^.]+")}$`);
      found.push(...below(quasis[0].value.raw).filter((key) => pattern.test(key)));
    });
    return found;
  }

  /** Returns the labels that a node renders, each with the keys of its hints. */
  function fieldsOf(node: Node, hasSchemaForm: boolean): [string, string[]][] {
    // A setting of the routing policy.
    if (node.type === "CallExpression" && node.callee.name === "control") {
      const name = node.arguments[0]?.value;
      const hints = [...known(`policy.hint.${name}`), ...below(`policy.option.${name}.`)];
      return known(`policy.field.${name}`).map((label) => [label, hints]);
    }
    // A list of the fields that a `SchemaForm` generates.
    if (node.type === "ArrayExpression" && hasSchemaForm) {
      const labels = known(...node.elements.map((element: Node) => `schema.${element?.value}`));
      return labels.map((label) => [label, known(`${label}.hint`)]);
    }
    if (node.type !== "JSXElement") return [];
    const { name, attributes } = node.openingElement;
    const attribute = (wanted: string) => attributes.find((one: Node) => one.name?.name === wanted)?.value;
    let labels: string[] = [];
    if (/^(Card|Advanced)$/.test(name.name)) labels = keysIn(attribute("title"));
    else if (/^(Checkbox|Switch|Radio)$/.test(name.name)) labels = keysIn(node.children);
    else if (/(Field|Group|Select)$/.test(name.name)) labels = keysIn(attribute("label"));
    if (labels.length > VARIANTS_MAX) return [];
    const hints = keysIn(attribute("description"));
    return labels.map((label) => [label, labels.length > 1 ? known(`${label}.hint`) : hints]);
  }

  /** Returns the strings in an expression, and in the constants that it names. */
  function stringsIn(expression: Node, file: string): string[] {
    const found: string[] = [];
    walk(expression, ({ type, value, name }) => {
      if (type === "Literal" && typeof value === "string") found.push(value);
      if (type !== "Identifier") return;
      const source = moduleOf(file).links.get(name) ?? { file, name };
      found.push(...stringsIn(moduleOf(source.file).declarations.get(source.name)?.init, source.file));
    });
    return found;
  }

  function formsOf(node: Node, file: string): Found["forms"] {
    if (node.type !== "JSXOpeningElement" || !/^(SchemaForm|GeneratedFields)$/.test(node.name.name)) return [];
    const [schema, omit, only] = ["schema", "omit", "only"].map(
      (wanted) => node.attributes.find((one: Node) => one.name?.name === wanted)?.value,
    );
    return [{ schema: schema.value, omit: stringsIn(omit, file), only: only && stringsIn(only, file) }];
  }

  function collect({ file, name }: Reference, found: Found, seen: Set<string>, isTextOnly = false): void {
    const id = `${file} ${name} ${isTextOnly}`;
    if (seen.has(id) || SHARED.test(relative(APP, file))) return;
    seen.add(id);
    const { declarations, links, stars } = moduleOf(file);
    const link = links.get(name);
    if (link) collect(link, found, seen, isTextOnly);
    const declaration = declarations.get(name);
    if (!link && !declaration) for (const file of stars) collect({ file, name }, found, seen, isTextOnly);
    const hasSchemaForm = links.has("SchemaForm") || links.has("GeneratedFields");
    for (const key of keysIn(declaration)) found.text.add(key);
    walk(declaration, (node, parents) => {
      // The search cannot open a dialog, so its fields count only as the page's text.
      const isHidden =
        isTextOnly ||
        NOT_SETTINGS.test(relative(APP, file)) ||
        parents.some((parent) => /Dialog$/.test(parent.openingElement?.name.name));
      for (const [label, hints] of isHidden ? [] : fieldsOf(node, hasSchemaForm)) found.fields.set(label, hints);
      if (!isHidden) found.forms.push(...formsOf(node, file));
      const used = /Identifier$/.test(node.type) ? { file, name: node.name } : lazyExport(node, file);
      if (used) collect(used, found, seen, isHidden);
    });
  }

  const pages = new Map<string, Found>();
  for (const table of TABLES) {
    const file = join(APP, table);
    walk([...moduleOf(file).declarations.values()], (node) => {
      const page = lazyExport(node, file);
      if (!page || (table === "router.ts" && !ROUTED.test(page.source))) return;
      const found = { fields: new Map(), text: new Set<string>(), forms: [] };
      collect(page, found, new Set());
      pages.set(page.name, found);
    });
  }
  const count = (has: (page: Found) => boolean) => [...pages.values()].filter(has).length;
  return [...pages].map(([name, { fields, text, forms }]) => {
    const own = [...fields].filter(
      ([label]) => keys.get(label) && count((page) => page.fields.has(label)) <= FIELD_PAGES_MAX,
    );
    const listed = new Set(own.flat(2));
    const rest = [...text].filter((key) => !listed.has(key) && count((page) => page.text.has(key)) <= TEXT_PAGES_MAX);
    return [name, { fields: own.map((field) => field.flat()), text: rest, forms }];
  });
}

/** The development server builds the index once. Restart it to search for new fields. */
export function settingsIndex(): Plugin {
  return {
    name: "settings-index",
    resolveId: { filter: { id: new RegExp(`^${ID}$`) }, handler: () => `\0${ID}` },
    load: {
      filter: { id: new RegExp(`^\0${ID}$`) },
      handler: () => `export default ${JSON.stringify(Object.fromEntries(buildIndex()))}`,
    },
  };
}
