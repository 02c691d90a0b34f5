import { createContext } from "react";
import { isRecord } from "../values";

/** The part of JSON Schema that the API's OpenAPI document uses. */
export interface Schema {
  $ref?: string;
  /** The name of the component, set by `resolve`. */
  name?: string;
  /** Set by `resolve`. */
  isNullable?: boolean;
  type?: string | string[];
  description?: string;
  default?: unknown;
  example?: unknown;
  enum?: string[];
  oneOf?: Schema[];
  properties?: Record<string, Schema>;
  required?: string[];
  additionalProperties?: Schema | boolean;
  items?: Schema;
  minimum?: number;
  maximum?: number;
  maxItems?: number;
  maxLength?: number;
  "x-property-order"?: string[];
}

export type Components = Record<string, Schema>;
export const ComponentsContext = createContext<Components>({});

/** Follows references, and removes `null` from the alternatives. */
export function resolve({ $ref, oneOf, ...schema }: Schema, components: Components): Schema {
  if ($ref) {
    const name = $ref.slice($ref.lastIndexOf("/") + 1);
    return { ...resolve(components[name] ?? {}, components), ...schema, name };
  }
  const variants = oneOf?.filter(({ type }) => type !== "null").map((variant) => resolve(variant, components));
  if (variants) return variants.length === 1 ? { ...variants[0], ...schema } : { ...schema, oneOf: variants };
  const types = [schema.type].flat();
  return { ...schema, isNullable: types.includes("null"), type: types.find((type) => type !== "null") };
}

/** Returns an object's fields in declaration order, with the required ones first. */
export function orderedKeys(schema: Schema): string[] {
  const { required = [], properties = {} } = schema;
  return [...new Set([...required, ...(schema["x-property-order"] ?? []), ...Object.keys(properties)])];
}

/** Returns the value that a new field starts with. */
export function blank(source: Schema, components: Components): unknown {
  const schema = resolve(source, components);
  if (schema.default != null) return schema.default;
  if (schema.enum) return schema.enum[0];
  if (schema.oneOf?.[0]) return blank(schema.oneOf[0], components);
  switch (schema.type) {
    case "object":
      return Object.fromEntries(
        (schema.required ?? []).map((key) => [key, blank(schema.properties?.[key] ?? {}, components)]),
      );
    case "array":
      return [];
    case "boolean":
      return false;
    case "integer":
    case "number":
      return Math.max(schema.minimum ?? 0, 0);
    default:
      return "";
  }
}

export const isConstant = (schema?: Schema) => schema?.enum?.length === 1;
const tagOf = (variant: Schema) => Object.entries(variant.properties ?? {}).find(([, field]) => isConstant(field));

/** Names a variant of a union: `"name"`, `{type: "name"}`, `{name: …}`, or a primitive type. */
export function variantName(variant: Schema): string {
  return variant.enum?.[0] ?? tagOf(variant)?.[1].enum?.[0] ?? variant.required?.[0] ?? String(variant.type);
}

export function isVariant(variant: Schema, value: unknown): boolean {
  if (variant.enum) return variant.enum.includes(value as string);
  if (variant.type === "array") return Array.isArray(value);
  if (variant.type !== "object") return typeof value === (variant.type === "integer" ? "number" : variant.type);
  if (!isRecord(value)) return false;
  const tag = tagOf(variant);
  return tag ? value[tag[0]] === variantName(variant) : (variant.required ?? []).every((key) => key in value);
}
