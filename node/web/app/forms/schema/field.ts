import type { ReactNode } from "react";
import type { Scope } from "../scope";
import type { Schema } from "./model";

export interface FieldProps {
  /** A resolved schema. */
  schema: Schema;
  scope: Scope<unknown>;
  /** `Type.field`. The items of a list or map have the ID of their container. */
  id: string;
  label: string;
  description?: string;
  isRequired: boolean;
}

export interface ContainerProps extends FieldProps {
  /** The resolved schema of the items. */
  item: Schema;
  renderItem: (props: FieldProps) => ReactNode;
}

/** Gives a scope the type that its schema describes. */
export const typed = <Value>(scope: Scope<unknown>) => scope as unknown as Scope<Value | undefined>;
export const child = (scope: Scope<unknown>, key: string | number) =>
  typed<Record<string, unknown>>(scope).at(String(key));
