import { Fragment } from "react";
import { useNames } from "@/data";
import { t } from "@/i18n";
import { formatDuration } from "@/ui";
import styles from "./History.module.css";
import { Hint } from "./layout";
import { pathLabel } from "./schema/labels";
import { isRecord } from "./values";

/** Lists a value's settings for people. Labels must be unique. */
export type Describe<Value> = (value: Value) => [label: string, text: string][];

/** Returns a `Describe` for any JSON value, with names for IDs and units for durations. */
export function useDescribe(): Describe<unknown> {
  const { agentName, queueName } = useNames();
  function format(value: unknown, key = ""): string {
    if (Array.isArray(value)) return value.map((item) => format(item, key)).join(", ");
    if (typeof value === "boolean") return t(value ? "common.yes" : "common.no");
    if (typeof value === "number" && key.endsWith("_ms")) {
      return value % 1000 ? t("ui.unit.second", { count: value / 1000 }) : formatDuration(value);
    }
    const text = String(value ?? "");
    if (text.startsWith("data:image/")) return t("settings.image.size", { bytes: Math.round(text.length * 0.75) });
    if (/^que_\w+$/.test(text)) return queueName(text);
    return /^agt_\w+$/.test(text) ? agentName(text) : text;
  }
  function flatten(value: unknown, path: string[]): [string, string][] {
    if (!isRecord(value) && !(Array.isArray(value) && value.some(isRecord))) {
      return [[pathLabel(path), format(value, path.at(-1))]];
    }
    return Object.entries(value).flatMap(([key, item]) => flatten(item, [...path, key]));
  }
  return (value) => flatten(value, []);
}

interface DiffProps<Value> {
  before: Value | null | undefined;
  after: Value | null | undefined;
  describe?: Describe<Value>;
}

/** Shows the settings that differ between two values. */
export function Diff<Value>({ before, after, describe }: DiffProps<Value>) {
  const generic = useDescribe();
  const textsOf = (value: typeof before) => new Map(value == null ? [] : (describe ?? generic)(value));
  const removed = textsOf(before);
  const added = textsOf(after);
  const labels = [...new Set([...added.keys(), ...removed.keys()])].filter(
    (label) => (added.get(label) ?? "") !== (removed.get(label) ?? ""),
  );
  if (!labels.length) return <Hint>{t(before == null ? "settings.history.created" : "settings.updated")}</Hint>;
  return (
    <dl className={styles.diff}>
      {labels.map((label) => (
        <Fragment key={label}>
          <dt>{label}</dt>
          <dd>
            {removed.get(label) && <del>{removed.get(label)}</del>}
            {added.get(label) && <ins>{added.get(label)}</ins>}
          </dd>
        </Fragment>
      ))}
    </dl>
  );
}
