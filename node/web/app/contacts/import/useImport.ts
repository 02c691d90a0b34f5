import type { Schemas } from "@kaiwa/sdk";
import { useEffect, useRef, useState } from "react";
import { ApiError, api, unwrap } from "@/data";
import type { CustomField } from "../fields";
import { refreshContacts } from "../queries";
import type { SheetRow } from "./csv";
import { type Target, toImportRow } from "./mapping";

export interface ImportJob {
  headers: string[];
  rows: SheetRow[];
  targets: Target[];
  fields: CustomField[];
  country?: string;
}

export type RowResult = Schemas["ContactImportResult"];

const BATCH_ROWS = 100;

const failure = (code: string): RowResult => ({ outcome: "failed", issues: [{ code, subject: "", detail: "" }] });

/** Returns one result for each row. A batch that is too large for one request is halved. */
async function send(job: ImportJob, batch: SheetRow[]): Promise<RowResult[]> {
  // An unquoted separator shifts the later values into the wrong columns.
  const isAligned = ({ cells }: SheetRow) => !cells.slice(job.headers.length).some(Boolean);
  const rows = batch.filter(isAligned).map(({ cells }) => toImportRow(cells, job.targets, job.fields));
  try {
    const body = { rows, country: job.country };
    const results = rows.length > 0 ? (await unwrap(api.POST("/v1/contact-import", { body }))).results : [];
    return batch.map((row) => (isAligned(row) && results.shift()) || failure("extra_cells"));
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 413)) throw error;
    if (batch.length === 1) return [failure("too_large")];
    const half = Math.floor(batch.length / 2);
    return [...(await send(job, batch.slice(0, half))), ...(await send(job, batch.slice(half)))];
  }
}

/** Runs an import in batches. After a pause or an error, `run` continues with the first row that has no result. */
export function useImport() {
  const [job, setJob] = useState<ImportJob>();
  const [results, setResults] = useState<RowResult[]>([]);
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState<unknown>();
  const controller = useRef<AbortController>(undefined);
  useEffect(() => () => controller.current?.abort(), []);

  async function run(next: ImportJob) {
    controller.current = new AbortController();
    const { signal } = controller.current;
    setJob(next);
    setError(undefined);
    setRunning(true);
    try {
      for (let done = results; done.length < next.rows.length && !signal.aborted; ) {
        done = done.concat(await send(next, next.rows.slice(done.length, done.length + BATCH_ROWS)));
        setResults(done);
      }
    } catch (caught) {
      setError(caught);
    }
    setRunning(false);
    await refreshContacts();
  }
  return { job, results, isRunning, error, run, pause: () => controller.current?.abort() };
}
