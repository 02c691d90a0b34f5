import { type ReactNode, use, useState } from "react";
import { t } from "@/i18n";
import { Checkbox, Select } from "@/ui";
import { Advanced } from "../layout";
import type { Scope } from "../scope";
import { Fieldset, ListEditor, MapEditor, OwnError } from "./containers";
import { controlFor, JsonField } from "./controls";
import { child, type FieldProps } from "./field";
import { ALTERNATIVES, PROMINENT } from "./hints";
import { fieldHint, fieldLabel, valueLabel } from "./labels";
import {
  blank,
  ComponentsContext,
  isConstant,
  isVariant,
  orderedKeys,
  resolve,
  type Schema,
  variantName,
} from "./model";
import styles from "./SchemaForm.module.css";

/** Folding fewer fields than this saves no space. */
const FOLD_FROM = 2;

interface ObjectProps {
  schema: Schema;
  scope: Scope<unknown>;
  omit?: readonly string[];
  only?: readonly string[];
}

/** The fields of an object. Optional ones that are empty are folded away, unless the caller chose the fields. */
export function ObjectFields({ schema, scope, omit, only }: ObjectProps): ReactNode {
  const components = use(ComponentsContext);
  const { name = "", properties = {}, required = [] } = schema;
  const all = (only ?? orderedKeys(schema)).filter((key) => !omit?.includes(key) && !isConstant(properties[key]));
  const alternatives = all.filter((key) => ALTERNATIVES[name]?.includes(key));
  const keys = all.filter((key) => !alternatives.includes(key));
  // Decided once, so that a field does not move while the user fills it in.
  const [folded] = useState(() => {
    const rare = keys.filter(
      (key) => !required.includes(key) && !PROMINENT.has(`${name}.${key}`) && !child(scope, key).value,
    );
    return omit || only || rare.length < FOLD_FROM || rare.length === all.length ? [] : rare;
  });

  function field(key: string) {
    const property = resolve(properties[key] ?? {}, components);
    return (
      <SchemaField
        key={key}
        id={`${name}.${key}`}
        schema={property}
        scope={child(scope, key)}
        label={fieldLabel(key, name)}
        description={fieldHint(key, name, property.description)}
        isRequired={required.includes(key)}
      />
    );
  }

  return (
    <>
      {!only && <OwnError scope={scope} />}
      {keys.filter((key) => !folded.includes(key)).map(field)}
      {alternatives.length > 0 && <Alternatives schema={schema} scope={scope} only={alternatives} />}
      {folded.length > 0 && (
        <Advanced title={t("settings.moreOptions")} isLazy={!scope.errors.length}>
          {folded.map(field)}
        </Advanced>
      )}
    </>
  );
}

/** A choice among fields that exclude each other, followed by the fields of the chosen one. */
function Alternatives({ schema, scope, only = [] }: ObjectProps): ReactNode {
  const components = use(ComponentsContext);
  const current = only.find((key) => child(scope, key).value != null);
  const schemaOf = (key: string) => resolve(schema.properties?.[key] ?? {}, components);
  return (
    <>
      <Select
        label={fieldLabel("alternative", schema.name)}
        items={["none", ...only].map((id) => ({ id, label: fieldLabel(id, schema.name) }))}
        isDisabled={!scope.canEdit}
        value={current ?? "none"}
        onChange={(next) => {
          if (next === current) return;
          for (const key of only) child(scope, key).set(key === next ? blank(schemaOf(key), components) : undefined);
        }}
      />
      {current && (
        <div key={current} className={styles.nested}>
          <ObjectFields schema={schemaOf(current)} scope={child(scope, current)} />
        </div>
      )}
    </>
  );
}

function UnionField({ variants, ...props }: FieldProps & { variants: Schema[] }): ReactNode {
  const { scope, label, description, isRequired } = props;
  const components = use(ComponentsContext);
  const index = variants.findIndex((variant) => isVariant(variant, scope.value));
  const variant = variants[index];
  if (!variant && scope.value != null) return <JsonField {...props} />;
  const items = variants.map((variant, id) => ({ id, label: valueLabel(variantName(variant)) }));
  return (
    <>
      <Select
        label={label}
        description={description}
        items={isRequired ? items : [{ id: -1, label: t("settings.default") }, ...items]}
        isDisabled={!scope.canEdit}
        value={index}
        onChange={(next) => next === index || scope.set(variants[next] && blank(variants[next], components))}
      />
      {variant && !isConstant(variant) && (
        <div key={index} className={styles.nested}>
          {renderItem({
            ...props,
            schema: variant,
            label: fieldLabel("value"),
            description: undefined,
            isRequired: true,
          })}
        </div>
      )}
    </>
  );
}

const renderItem = (props: FieldProps): ReactNode =>
  props.schema.properties ? <ObjectFields {...props} /> : <SchemaField {...props} />;

function SchemaField(props: FieldProps): ReactNode {
  const { schema, scope, label, description, isRequired } = props;
  const components = use(ComponentsContext);
  const itemSchema = schema.items || schema.additionalProperties;
  const item =
    typeof itemSchema === "object"
      ? { description: schema.description, ...resolve(itemSchema, components) }
      : undefined;
  const control = controlFor(props, item);
  if (control) return control;
  if (schema.oneOf) return <UnionField {...props} variants={schema.oneOf} />;
  if (item) {
    const Editor = schema.type === "array" ? ListEditor : MapEditor;
    return <Editor {...props} item={item} renderItem={renderItem} />;
  }
  if (!schema.properties) return <JsonField {...props} />;

  const fields = (
    <div className={styles.nested}>
      <ObjectFields schema={schema} scope={scope} />
    </div>
  );
  if (isRequired) return <Fieldset {...props}>{fields}</Fieldset>;
  return (
    <fieldset aria-label={label} className={styles.fieldset}>
      <Checkbox
        description={description}
        isDisabled={!scope.canEdit}
        isSelected={scope.value != null}
        onChange={(isSet) => scope.set(isSet ? blank(schema, components) : undefined)}
      >
        {label}
      </Checkbox>
      {scope.value != null && fields}
    </fieldset>
  );
}
