import type { Schemas } from "@kaiwa/sdk";

export type FieldProblem = Schemas["FieldProblem"];

/** The props that connect a control to a value in a form. */
export interface Binding<Value, Input = Value> {
  value: Value;
  onChange: (value: Input) => void;
  errorMessage: string | undefined;
  isDisabled: boolean;
}

type KeyOf<Value> = keyof NonNullable<Value>;
type Child<Value, Key extends KeyOf<Value>> = NonNullable<Value>[Key] | (undefined extends Value ? undefined : never);

/** A form's value, or a part of it. */
export interface Scope<Value> {
  value: Value;
  canEdit: boolean;
  /** The errors in this part, with JSON Pointers (RFC 6901) relative to it. */
  errors: FieldProblem[];
  set(value: Value): void;
  patch(changes: Partial<NonNullable<Value>>): void;
  at<Key extends KeyOf<Value>>(key: Key): Scope<Child<Value, Key>>;
  field<Key extends KeyOf<Value>>(key: Key): Binding<Child<Value, Key>, Child<Value, Key> | undefined>;
  /** Binds a `TextField`. Clearing it removes the key. */
  text(key: KeyOf<Value>): Omit<Binding<string>, "isDisabled"> & { isReadOnly: boolean };
  /** Binds a `Checkbox`. `fallback` is what a missing key means. */
  flag(
    key: KeyOf<Value>,
    fallback?: boolean,
  ): Pick<Binding<boolean>, "onChange" | "isDisabled"> & { isSelected: boolean };
}

/** Returns the errors at or below a pointer, relative to it. */
export function errorsBelow(errors: readonly FieldProblem[], prefix: string): FieldProblem[] {
  return errors
    .filter(({ pointer }) => `${pointer}/`.startsWith(`${prefix}/`))
    .map(({ pointer, detail }) => ({ pointer: pointer.slice(prefix.length), detail }));
}

export interface ScopeSource<Value> {
  value: Value;
  /** The value before the edit. */
  saved?: Value;
  canEdit: boolean;
  errors: FieldProblem[];
  update: (change: (current: Value) => Value) => void;
}

const read = (parent: unknown, key: PropertyKey) => (parent as Record<PropertyKey, unknown> | undefined)?.[key];

function write(parent: unknown, key: PropertyKey, value: unknown): unknown {
  if (Array.isArray(parent)) return parent.with(Number(key), value);
  const copy: Record<PropertyKey, unknown> = { ...(parent as object), [key]: value };
  if (value === undefined) delete copy[key];
  return copy;
}

/** Creates a scope. An edit copies only the path to its field, so keys that no control shows are preserved. */
export function createScope<Value>({ value, saved, canEdit, errors, update }: ScopeSource<Value>): Scope<Value> {
  const at = (key: PropertyKey) =>
    createScope<unknown>({
      value: read(value, key),
      saved: read(saved, key),
      canEdit,
      errors: errorsBelow(errors, `/${String(key).replaceAll("~", "~0").replaceAll("/", "~1")}`),
      update: (change) => update((current) => write(current, key, change(read(current, key))) as Value),
    });
  return {
    value,
    canEdit,
    errors,
    set: (next) => update(() => next),
    patch: (changes) => update((current) => ({ ...current, ...changes })),
    at: (key) => at(key) as never,
    field: (key) => bind(at(key)) as never,
    text: (key) => ({
      value: String(read(value, key) ?? ""),
      onChange: (text) => at(key).set(text || read(saved, key) === "" ? text : undefined),
      errorMessage: at(key).errors[0]?.detail,
      isReadOnly: !canEdit,
    }),
    flag: (key, fallback = false) => ({
      isSelected: Boolean(read(value, key) ?? fallback),
      onChange: (next) => at(key).set(next === fallback && read(saved, key) === undefined ? undefined : next),
      isDisabled: !canEdit,
    }),
  };
}

/** Binds a control to the whole of a scope. */
export function bind<Value>({ value, set, errors, canEdit }: Scope<Value>): Binding<Value> {
  return { value, onChange: set, errorMessage: errors[0]?.detail, isDisabled: !canEdit };
}
