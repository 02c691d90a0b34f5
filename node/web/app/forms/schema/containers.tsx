import { ArrowDown, ArrowUp, Plus, X } from "lucide-react";
import { type ReactNode, use, useState } from "react";
import { t } from "@/i18n";
import { Banner, Button, IconButton, TextField } from "@/ui";
import field from "@/ui/Field.module.css";
import { localized } from "../LocalizedField";
import { Actions, Advanced } from "../layout";
import { isRecord } from "../values";
import { type ContainerProps, child, type FieldProps, typed } from "./field";
import { schemaText } from "./labels";
import { blank, ComponentsContext } from "./model";
import styles from "./SchemaForm.module.css";

/** Shows an error that concerns a group as a whole. */
export function OwnError({ scope }: Pick<FieldProps, "scope">) {
  const error = scope.errors.find(({ pointer }) => pointer === "");
  return (
    error && (
      <div data-invalid>
        <Banner tone="danger">{error.detail}</Banner>
      </div>
    )
  );
}

export function Fieldset({ label, description, children }: FieldProps & { children: ReactNode }) {
  return (
    <fieldset aria-label={label} className={styles.fieldset}>
      <div>
        <p className={field.label}>{label}</p>
        {description && <p className={field.description}>{description}</p>}
      </div>
      {children}
    </fieldset>
  );
}

/** Returns the text by which a user recognizes a folded item. */
function summarize(value: unknown): string {
  if (!isRecord(value)) return "";
  const texts = [value.name, value.label ?? value.text ?? value.value ?? value.pattern];
  return texts
    .map((text) => (isRecord(text) ? localized(text as Record<string, string>) : text))
    .filter(Boolean)
    .join(" · ");
}

export function ListEditor({ item, renderItem, ...props }: ContainerProps) {
  const { scope, id, schema } = props;
  const components = use(ComponentsContext);
  const values = typed<unknown[]>(scope).value ?? [];
  // Keys follow their items, so that focus and folding survive a move.
  const [keys, setKeys] = useState<number[]>([]);
  const [added, setAdded] = useState<number>();
  const unused = Math.max(-1, ...keys) + 1;
  const rows = values.map((value, index) => ({ value, key: keys[index] ?? unused + index }));
  const noun = schemaText(`${id}.item`) ?? t("settings.item");

  function change(next: typeof rows) {
    setKeys(next.map(({ key }) => key));
    scope.set(next.map(({ value }) => value));
  }
  function add() {
    const key = unused + rows.length;
    setAdded(key);
    change([...rows, { key, value: blank(item, components) }]);
  }

  return (
    <Fieldset {...props}>
      <OwnError scope={scope} />
      {rows.map((row, index) => {
        const label = `${noun} ${index + 1}`;
        const part = child(scope, index);
        const others = rows.toSpliced(index, 1);
        const move = (offset: number) => change(others.toSpliced(index + offset, 0, row));
        const content = renderItem({ id, label, schema: item, scope: part, isRequired: true });
        const summary = summarize(row.value);
        return (
          <fieldset key={row.key} aria-label={label} className={styles.item}>
            {item.properties ? (
              <Advanced
                title={summary ? `${index + 1}. ${summary}` : label}
                defaultOpen={rows.length === 1 || row.key === added}
                isLazy={!part.errors.length}
              >
                {content}
              </Advanced>
            ) : (
              content
            )}
            {scope.canEdit && (
              <div className={styles.tools}>
                <IconButton
                  size="sm"
                  icon={ArrowUp}
                  label={t("settings.moveUp")}
                  isDisabled={index === 0}
                  onPress={() => move(-1)}
                />
                <IconButton
                  size="sm"
                  icon={ArrowDown}
                  label={t("settings.moveDown")}
                  isDisabled={index === others.length}
                  onPress={() => move(1)}
                />
                <IconButton size="sm" icon={X} label={t("ui.remove", { name: label })} onPress={() => change(others)} />
              </div>
            )}
          </fieldset>
        );
      })}
      {scope.canEdit && rows.length !== schema.maxItems && (
        <Actions>
          <Button size="sm" icon={Plus} onPress={add}>
            {t("settings.addItem", { item: noun.toLowerCase() })}
          </Button>
        </Actions>
      )}
    </Fieldset>
  );
}

export function MapEditor({ item, renderItem, ...props }: ContainerProps) {
  const { scope, id, label } = props;
  const components = use(ComponentsContext);
  const keys = Object.keys(scope.value ?? {});
  const [name, setName] = useState("");
  const canAdd = name.trim() !== "" && !keys.includes(name.trim());
  function add() {
    child(scope, name.trim()).set(blank(item, components));
    setName("");
  }
  return (
    <Fieldset {...props}>
      <OwnError scope={scope} />
      {keys.map((key) => (
        <div key={key} className={styles.item}>
          {item.properties && <p className={field.label}>{key}</p>}
          {renderItem({ id, label: key, schema: item, scope: child(scope, key), isRequired: true })}
          {scope.canEdit && (
            <div className={styles.tools}>
              <IconButton
                size="sm"
                icon={X}
                label={t("ui.remove", { name: key })}
                onPress={() => child(scope, key).set(undefined)}
              />
            </div>
          )}
        </div>
      ))}
      {scope.canEdit && (
        <Actions>
          <TextField
            size="sm"
            aria-label={t("settings.newEntry", { label })}
            placeholder={t("common.name")}
            value={name}
            onChange={setName}
            onKeyDown={(event) => {
              if (event.key !== "Enter" || event.nativeEvent.isComposing) return event.continuePropagation();
              event.preventDefault();
              if (canAdd) add();
            }}
          />
          <Button size="sm" icon={Plus} isDisabled={!canAdd} onPress={add}>
            {t("common.add")}
          </Button>
        </Actions>
      )}
    </Fieldset>
  );
}
