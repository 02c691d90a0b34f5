import { ArrowDown, ArrowUp, Braces, CornerDownRight, Ellipsis, Plus, Trash2 } from "lucide-react";
import { type ReactNode, useRef } from "react";
import { Actions, ChoiceField, errorsBelow, FieldGroup, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Button, IconButton, Menu, MenuItem, MenuTrigger, TextField } from "@/ui";
import { useEditor, useIsVoice } from "../builder/store";
import { connect } from "../flow/edits";
import { kindIcon, outputLabel, stepSummary, stepTitle, term, textIn } from "../flow/labels";
import { kindOf, outputsOf, type Step, UNCONNECTED, variablesOf } from "../flow/model";
import { ToneIcon } from "../ToneIcon";
import styles from "./Inspector.module.css";

export interface StepProps {
  form: Scope<Step>;
}

type Texts = Record<string, string>;

/** Sets one translation, or removes it if `text` is empty. */
export function withText(texts: Texts | undefined, language: string, text: string): Texts {
  const { [language]: _, ...others } = texts ?? {};
  return text ? { ...texts, [language]: text } : others;
}

interface MessageFieldProps {
  label: string;
  placeholder?: string;
  rows?: number;
  form: Scope<Texts | undefined>;
}

/** Edits a message in the builder's current language. An untranslated message shows its fallback as the placeholder. */
export function MessageField({ label, placeholder, rows = 3, form }: MessageFieldProps) {
  const { draft, language } = useEditor();
  const caret = useRef<number>(undefined);
  const text = form.value?.[language] ?? "";
  const change = (next: string) => form.set(withText(form.value, language, next));
  const insert = (name: string, at = caret.current ?? text.length) =>
    change(`${text.slice(0, at)}{{ ${name} }}${text.slice(at)}`);
  const variables = variablesOf(draft.flow);
  const action = form.canEdit && variables.length > 0 && (
    <MenuTrigger>
      <Button data-secondary variant="ghost" size="sm" icon={Braces}>
        {t("bots.variable.insert")}
      </Button>
      <Menu placement="bottom end">
        {variables.map((name) => (
          <MenuItem key={name} onAction={() => insert(name)}>
            {name}
          </MenuItem>
        ))}
      </Menu>
    </MenuTrigger>
  );
  return (
    <FieldGroup label={label} action={action}>
      <TextField
        aria-label={label}
        multiline
        rows={rows}
        placeholder={textIn(form.value, language) || placeholder}
        {...form.text(language)}
        errorMessage={form.errors[0]?.detail}
        onChange={change}
        onBlur={({ target }) => {
          caret.current = (target as HTMLInputElement).selectionStart ?? undefined;
        }}
      />
    </FieldGroup>
  );
}

/** Chooses the step that an output leads to. */
export function TargetField({ form, pointer }: StepProps & { pointer: string }) {
  const { draft, language, editFlow } = useEditor();
  const output = outputsOf(form.value).find((output) => output.pointer === pointer);
  if (!output) return null;
  const { voice } = draft.flow;
  const isInItem = output.role === "option" || output.role === "branch";
  const fallback = output.role === "other" ? "bots.default.repeat" : "bots.default.handoff";
  const label = output.role === "otherwise" ? t("bots.output.otherwise") : outputLabel(form.value, output, language);
  return (
    <div className={styles.row}>
      {isInItem && <CornerDownRight />}
      <ChoiceField
        isOptional
        label={isInItem ? t("bots.output.next") : label}
        isLabelHidden={isInItem}
        placeholder={term(output.isOptional ? fallback : "bots.unconnected", voice)}
        items={draft.flow.steps.map((step) => ({
          id: step.name,
          label: stepTitle(step, voice),
          description: stepSummary(step, language, voice).replace(/(?<=^.{40}).+/su, "…"),
          leading: <ToneIcon {...kindIcon(kindOf(step), voice)} />,
        }))}
        isDisabled={!form.canEdit}
        errorMessage={errorsBelow(form.errors, pointer)[0]?.detail}
        value={output.target}
        onChange={(target = UNCONNECTED) =>
          editFlow((flow) => connect(flow, { step: form.value.name, pointer }, target))
        }
      />
    </div>
  );
}

export function AddButton({ label, onPress }: { label: string; onPress: () => void }) {
  return (
    <Actions>
      <Button variant="ghost" size="sm" icon={Plus} onPress={onPress}>
        {label}
      </Button>
    </Actions>
  );
}

/** The most buttons or branches that a step can have. */
const ITEMS_MAX = 12;

interface ItemListProps<Item> {
  kind: "option" | "branch";
  form: Scope<Item[]>;
  initial: Item;
  children: (item: Scope<Item>, index: number) => ReactNode;
}

/** The buttons or the branches of a step, in order. */
export function ItemList<Item>({ kind, form, initial, children }: ItemListProps<Item>) {
  const voice = useIsVoice();
  const items = form.value;
  return (
    <FieldGroup label={term(`bots.${kind}.list`, voice)}>
      <div className={styles.stack}>
        {items.map((item, index) => {
          const others = items.toSpliced(index, 1);
          const moveTo = (position: number) => form.set(others.toSpliced(position, 0, item));
          const label = term(`bots.output.${kind}`, voice, { number: index + 1 });
          return (
            <fieldset key={label} aria-label={label} className={styles.item}>
              <div className={styles.row}>
                <div className={styles.stack}>{children(form.at(index) as unknown as Scope<Item>, index)}</div>
                {form.canEdit && others.length > 0 && (
                  <MenuTrigger>
                    <IconButton icon={Ellipsis} label={t("bots.item.actions", { item: label })} />
                    <Menu placement="bottom end">
                      <MenuItem icon={ArrowUp} isDisabled={index === 0} onAction={() => moveTo(index - 1)}>
                        {t("bots.item.up")}
                      </MenuItem>
                      <MenuItem
                        icon={ArrowDown}
                        isDisabled={index === others.length}
                        onAction={() => moveTo(index + 1)}
                      >
                        {t("bots.item.down")}
                      </MenuItem>
                      <MenuItem icon={Trash2} isDanger onAction={() => form.set(others)}>
                        {t("common.remove")}
                      </MenuItem>
                    </Menu>
                  </MenuTrigger>
                )}
              </div>
            </fieldset>
          );
        })}
        {form.canEdit && items.length < ITEMS_MAX && (
          <AddButton label={term(`bots.${kind}.add`, voice)} onPress={() => form.set([...items, initial])} />
        )}
      </div>
    </FieldGroup>
  );
}

/** Returns the scope of a step's action. The step's kind guarantees that it exists. */
export const actionOf = <Key extends keyof Step>(form: Scope<Step>, key: Key) =>
  form.at(key) as unknown as Scope<NonNullable<Step[Key]>>;
