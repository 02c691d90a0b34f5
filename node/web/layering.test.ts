// Enforces the section "Layers" of README.md. Type-only, dynamic and style sheet imports count, and so do tests.

import { readdirSync } from "node:fs";
import { join, posix } from "node:path";
import ts from "typescript";
import { expect, test } from "vitest";

/** Stands for the folders of `app/` that `LAYERS` does not name. */
const FEATURES = "app/*";

/** From the bottom up. Nothing imports from a later layer. */
const LAYERS = [
  "sdk",
  "widget",
  "app/i18n",
  "app/data",
  "app/ui",
  "app/charts",
  "app/navigation",
  "app/forms",
  FEATURES,
  "app/shell",
  "app/routes",
  "app/router.ts",
  "app/main.tsx",
];

/** The paths of an importing file and of the file that it imports, relative to this directory. */
type Import = [from: string, to: string];

/** Returns the imports between the files of `sdk/`, `widget/` and `app/`, as TypeScript's parser finds them. */
function readImports(): Import[] {
  const root = import.meta.dirname.replaceAll("\\", "/");
  const files = new Set(
    ["sdk", "widget", "app"].flatMap((directory) =>
      readdirSync(join(root, directory), { recursive: true, encoding: "utf8" }).map((name) =>
        posix.join(root, directory, name.replaceAll("\\", "/")),
      ),
    ),
  );
  const { config } = ts.readConfigFile(join(root, "tsconfig.json"), ts.sys.readFile);
  const options = { ...ts.parseJsonConfigFileContent(config, ts.sys, root).options, noLib: true, types: [] };
  const host = ts.createCompilerHost(options);
  const cache = ts.createModuleResolutionCache(root, host.getCanonicalFileName, options);
  const resolve = (name: string, from: string) =>
    ts.resolveModuleName(name, from, options, host, cache).resolvedModule?.resolvedFileName ??
    // TypeScript does not resolve style sheets and other assets.
    (name.startsWith("@/") ? posix.join(root, "app", name.slice(2)) : posix.join(posix.dirname(from), name));

  const imports: Import[] = [];
  host.resolveModuleNameLiterals = (names, from) =>
    names.map(({ text }) => {
      const to = resolve(text.replace(/\?.*/, ""), from);
      if (files.has(to)) imports.push([posix.relative(root, from), posix.relative(root, to)]);
      // Keeps the compiler from parsing the packages.
      return { resolvedModule: undefined };
    });
  const sources = [...files].filter((file) => /(?<!\.d)\.tsx?$/.test(file));
  ts.createProgram(sources, options, host);
  return imports;
}

/** Returns a file's folder, such as `app/inbox`. A file directly in `sdk/`, `widget/` or `app/` is its own folder. */
const folderOf = (file: string) => file.split("/", 2).join("/");

function layerOf(file: string): number {
  const index = LAYERS.findIndex((layer) => `${file}/`.startsWith(`${layer}/`));
  return index < 0 ? LAYERS.indexOf(FEATURES) : index;
}

const show = (edge: Import) => edge.join(" -> ");

/** Returns cycles between the groups that `groupOf` puts files in, each as one import for each of its steps. */
function findCycles(imports: Import[], groupOf: (file: string) => string): string[][] {
  const steps = new Map<string, Map<string, Import>>();
  for (const edge of imports) {
    const [from, to] = [groupOf(edge[0]), groupOf(edge[1])];
    if (from !== to) steps.set(from, (steps.get(from) ?? new Map()).set(to, edge));
  }
  const cycles: string[][] = [];
  const visited = new Set<string>();
  function visit(group: string, path: Import[]) {
    const start = path.findIndex(([from]) => groupOf(from) === group);
    if (start >= 0) cycles.push(path.slice(start).map(show));
    if (visited.has(group)) return;
    visited.add(group);
    for (const [next, edge] of steps.get(group) ?? []) visit(next, [...path, edge]);
  }
  for (const group of steps.keys()) visit(group, []);
  return cycles;
}

const imports = readImports();

test("every layer exists", () => {
  const found = new Set(imports.flat().map(layerOf));
  expect(LAYERS.filter((_, index) => !found.has(index))).toEqual([]);
});

test("no file imports from a higher layer", () => {
  expect(imports.filter(([from, to]) => layerOf(from) < layerOf(to)).map(show)).toEqual([]);
});

test("folders form no cycle", () => {
  expect(findCycles(imports, folderOf)).toEqual([]);
});

test("files form no cycle", () => {
  expect(findCycles(imports, (file) => file)).toEqual([]);
});
