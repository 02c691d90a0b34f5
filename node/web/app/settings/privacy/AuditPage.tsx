import { useMutation } from "@tanstack/react-query";
import { ChevronRight, Download } from "lucide-react";
import { useState } from "react";
import { saveFile, showError } from "@/contacts/actions";
import { useDirectory } from "@/data";
import { AgentField, ChoiceField, Excerpt, ItemTable, Loaded, SettingsPage, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import {
  Avatar,
  Button,
  Dialog,
  formatDateTime,
  IconButton,
  LinkButton,
  Properties,
  Property,
  SearchField,
  TextField,
} from "@/ui";
import { contains } from "@/ui/match";
import { OlderEvents } from "./AuditHistory";
import { type AuditEvent, CATEGORIES } from "./auditEvents";
import { fetchAuditPage, useAuditLog } from "./auditLog";
import styles from "./Privacy.module.css";

/** Saves the lines unchanged, so that `kaiwa audit verify` can check their hashes. */
async function exportLog() {
  const parts: string[] = [];
  let after: number | undefined = 0;
  while (after !== undefined) {
    const { text, records } = await fetchAuditPage({ after });
    parts.push(text);
    after = records.at(-1)?.number;
  }
  saveFile("audit.jsonl", new Blob(parts));
}

function EventDialog({ event: { record, actor, text }, onClose }: { event: AuditEvent; onClose: () => void }) {
  const { at_ms, hash: _hash, prev_hash: _previous, ...fields } = record;
  const directory = useDirectory().data;
  const nameOf = (id: unknown) =>
    (directory?.agents.find(({ agent }) => agent === id) ?? directory?.queues.find(({ queue }) => queue === id))?.name;
  const conversation = record.action !== "erase" && /conv_\w+/.exec(String(record.conversation ?? record.to))?.[0];
  const footer = conversation && <LinkButton href={`/conversations/${conversation}`}>{t("audit.open")}</LinkButton>;
  return (
    <Dialog
      isOpen
      onOpenChange={onClose}
      title={text}
      description={`${actor} · ${formatDateTime(at_ms)}`}
      footer={footer}
    >
      <Properties>
        {Object.entries(fields).map(([name, value]) => (
          <Property key={name} label={<code>{name}</code>}>
            {nameOf(value) ?? String(value ?? "–")}
          </Property>
        ))}
      </Properties>
    </Dialog>
  );
}

function EventSummary({ event: { record, actor, text, detail } }: { event: AuditEvent }) {
  return (
    <div className={styles.event}>
      <Avatar name={actor} size="sm" kind={record.by?.startsWith("agt_") ? "person" : "bot"} />
      <div>
        {text}
        <Excerpt>{[actor, detail].filter(Boolean).join(" · ")}</Excerpt>
      </div>
    </div>
  );
}

export function AuditPage() {
  const { title, search } = usePageLocation();
  const [text, setText] = useState("");
  const [person, setPerson] = useState(search.get("person") ?? undefined);
  const [category, setCategory] = useState<string>();
  const [day, setDay] = useState("");
  const [opened, open] = useState<AuditEvent>();
  const download = useMutation({ mutationFn: exportLog, onError: showError });

  const untilMs = day ? Date.parse(`${day}T24:00`) : Number.POSITIVE_INFINITY;
  const wanted = text.trim();
  const log = useAuditLog((event) => {
    const { at_ms, by, agent, to, action, conversation } = event.record;
    if (at_ms >= untilMs || (category && event.category !== category) || (person && ![by, agent, to].includes(person)))
      return false;
    return contains([event.actor, event.text, event.detail, action, conversation, to].join(" "), wanted);
  });
  const { query, matches } = log;

  return (
    <SettingsPage
      actions={
        <Button icon={Download} isPending={download.isPending} onPress={() => download.mutate()}>
          {t("audit.export")}
        </Button>
      }
    >
      <div className={styles.filters}>
        <SearchField label={t("audit.search")} value={text} onChange={setText} />
        <AgentField
          label={t("audit.person")}
          placeholder={t("audit.person.all")}
          isOptional
          value={person}
          onChange={setPerson}
        />
        <ChoiceField
          label={t("audit.category")}
          placeholder={t("audit.category.all")}
          isOptional
          items={CATEGORIES.map((id) => ({ id, label: t(`audit.category.${id}`) }))}
          value={category}
          onChange={setCategory}
        />
        <TextField label={t("audit.until")} type="date" value={day} onChange={setDay} />
      </div>
      <Loaded query={query}>
        {() => (
          <ItemTable
            label={title}
            items={matches}
            rowKey={({ record }) => record.number}
            empty={t("common.noResults")}
            columns={[
              { label: t("audit.event"), cell: (event) => <EventSummary event={event} /> },
              {
                label: t("audit.time"),
                cell: ({ record }) => <span className={styles.time}>{formatDateTime(record.at_ms)}</span>,
              },
              {
                label: "",
                cell: (event) => (
                  <IconButton icon={ChevronRight} size="sm" label={t("audit.details")} onPress={() => open(event)} />
                ),
                isCompact: true,
              },
            ]}
          />
        )}
      </Loaded>
      {query.hasNextPage && <OlderEvents {...log} />}
      {opened && <EventDialog event={opened} onClose={() => open(undefined)} />}
    </SettingsPage>
  );
}
