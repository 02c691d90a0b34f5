import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Card } from "@/ui";
import { Advanced, Loaded } from "../layout";
import type { Scope } from "../scope";
import { ComponentsContext, resolve } from "./model";
import { componentsQuery } from "./query";
import { ObjectFields } from "./SchemaField";

interface SchemaFormProps<Value> {
  /** The name of an object schema in the OpenAPI document. */
  schema: string;
  form: Scope<Value>;
  /** The fields that the page shows itself. */
  omit?: readonly string[];
  /** The fields to show, in this order. */
  only?: readonly string[];
}

/** Generates fields from the server's OpenAPI document. Values that it does not show are left unchanged. */
export function SchemaForm<Value>({ schema, form, omit, only }: SchemaFormProps<Value>) {
  const query = useQuery(componentsQuery);
  return (
    <Loaded query={query}>
      {(components) => (
        <ComponentsContext value={components}>
          <ObjectFields schema={resolve({ $ref: schema }, components)} scope={form as never} omit={omit} only={only} />
        </ComponentsContext>
      )}
    </Loaded>
  );
}

/** The whole form of a resource: its name and the `first` fields in a card, and the others under Advanced settings. */
export function GeneratedFields<Value>(props: SchemaFormProps<Value> & { nameField: ReactNode; first: string[] }) {
  const { schema, form, nameField, first } = props;
  return (
    <>
      <Card>
        {nameField}
        <SchemaForm schema={schema} form={form} only={first} />
      </Card>
      <Advanced>
        <SchemaForm schema={schema} form={form} omit={first} />
      </Advanced>
    </>
  );
}
