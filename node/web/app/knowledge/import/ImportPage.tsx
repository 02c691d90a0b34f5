import { useMutation } from "@tanstack/react-query";
import { useBlocker } from "@tanstack/react-router";
import { Files, FolderOpen } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { FileTrigger } from "react-aria-components";
import { errorMessage } from "@/data";
import { Actions, COMMON_LANGUAGES, editPath, Hint, ItemTable, languageName, SettingsPage, useConfirm } from "@/forms";
import { language, t } from "@/i18n";
import { Badge, Banner, Button, Card, Checkbox, Progress, Select } from "@/ui";
import styles from "../Knowledge.module.css";
import { ARTICLES_PATH } from "../links";
import { byPath, type ImportOptions, importFiles, type Outcome } from "./importFiles";
import { MARKDOWN_FILE } from "./source";

const TONES = { failed: "danger", skipped: "warning", draft: "neutral", published: "success" } as const;

const isImported = ({ status }: Outcome) => status === "draft" || status === "published";
const urgency = (outcome: Outcome) =>
  Number(outcome.status === "failed") + Number(!isImported(outcome)) + Number(outcome.notes.length > 0);

function Report({ outcomes }: { outcomes: Outcome[] }) {
  const imported = outcomes.filter(isImported);
  const counts = { imported: imported.length, total: outcomes.length, warned: imported.filter(urgency).length };
  return (
    <>
      <Banner tone={outcomes.some(urgency) ? "warning" : "success"}>{t("knowledge.import.summary", counts)}</Banner>
      <ItemTable
        label={t("knowledge.import.report")}
        items={outcomes.toSorted((a, b) => urgency(b) - urgency(a))}
        rowKey={({ path }) => path}
        columns={[
          {
            label: t("knowledge.import.file"),
            cell: ({ path, name, notes }) => (
              <div className={styles.wrap}>
                {/* A new tab, because the report is not stored. */}
                {name ? (
                  <a href={editPath(ARTICLES_PATH, name)} target="_blank" rel="noreferrer">
                    {path}
                  </a>
                ) : (
                  path
                )}
                {notes.map((note) => (
                  <Hint key={note}>{note}</Hint>
                ))}
              </div>
            ),
          },
          {
            label: t("knowledge.status"),
            cell: ({ status }) => <Badge tone={TONES[status]}>{t(`knowledge.status.${status}`)}</Badge>,
            isCompact: true,
          },
        ]}
      />
    </>
  );
}

export function ImportPage() {
  const [files, setFiles] = useState(new Map<string, File>());
  const [options, setOptions] = useState<ImportOptions>({ language, publish: false, replace: false });
  const [done, setDone] = useState(0);
  const [dialog, ask] = useConfirm();
  const running = useRef<AbortController>(undefined);
  const { mutate, isPending, data, error, reset } = useMutation({
    async mutationFn() {
      const outcomes: Outcome[] = [];
      running.current = new AbortController();
      setDone(0);
      await importFiles(files, options, running.current.signal, (outcome) => setDone(outcomes.push(outcome)));
      return outcomes;
    },
  });
  useEffect(() => () => running.current?.abort(), []);
  const stop = t("knowledge.import.stop");
  useBlocker({
    disabled: !isPending,
    shouldBlockFn: async () =>
      !(await ask({ title: stop, body: t("knowledge.import.stop.effect"), confirmLabel: stop })),
  });

  function choose(list: FileList | null) {
    setFiles(byPath(list ?? []));
    reset();
  }
  const count = [...files.keys()].filter((path) => MARKDOWN_FILE.test(path)).length;
  const images = [...files.values()].filter(({ type }) => type.startsWith("image/")).length;
  return (
    <SettingsPage>
      <Card title={t("knowledge.import.files")} description={t("knowledge.import.files.hint")}>
        <Actions>
          <FileTrigger acceptDirectory onSelect={choose}>
            <Button icon={FolderOpen} isDisabled={isPending}>
              {t("knowledge.import.chooseFolder")}
            </Button>
          </FileTrigger>
          <FileTrigger allowsMultiple onSelect={choose}>
            <Button icon={Files} isDisabled={isPending}>
              {t("knowledge.import.chooseFiles")}
            </Button>
          </FileTrigger>
          {files.size > 0 && <Hint>{t("knowledge.import.chosen", { count, images })}</Hint>}
        </Actions>
        <Select
          label={t("knowledge.import.language")}
          description={t("knowledge.import.language.hint")}
          items={COMMON_LANGUAGES.map((id) => ({ id, label: languageName(id) }))}
          isDisabled={isPending}
          value={options.language}
          onChange={(language) => setOptions({ ...options, language })}
        />
        {(["publish", "replace"] as const).map((key) => (
          <Checkbox
            key={key}
            description={t(`knowledge.import.${key}.hint`)}
            isDisabled={isPending}
            isSelected={options[key]}
            onChange={(value) => setOptions({ ...options, [key]: value })}
          >
            {t(`knowledge.import.${key}`)}
          </Checkbox>
        ))}
        <Actions>
          <Button variant="primary" isDisabled={!count} isPending={isPending} onPress={() => mutate()}>
            {t("knowledge.page.import")}
          </Button>
          {isPending && <Button onPress={() => running.current?.abort()}>{stop}</Button>}
        </Actions>
        {isPending && <Progress label={t("knowledge.import.running")} value={done} maxValue={files.size - images} />}
      </Card>
      {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
      {data && <Report outcomes={data} />}
      {dialog}
    </SettingsPage>
  );
}
