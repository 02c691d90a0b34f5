/** Printing. `global.css` has the print styles, and the class `no-print` leaves an element off the paper. */
import { flushSync } from "react-dom";
import { create } from "zustand";
import { queryClient } from "@/data";
import { t } from "@/i18n";
import { toast } from "./Toast";

interface PrintJob {
  /** Whether a conversation includes notes, events and everything else that its customer cannot see. */
  withNotes?: boolean;
}

/** A width in pixels that fits A4 and Letter paper, for content that a script measures before it is printed. */
export const PAPER_WIDTH_PX = 680;
const WAIT_MAX_MS = 30_000;
const CHECK_MS = 100;
/** One request often leads to another, so the page must be idle for several checks in a row. */
const IDLE_CHECKS = 3;
const LOADING = "[role=progressbar]:not([aria-valuenow]), [aria-busy=true], iframe[data-loading]";

/** The job that is being prepared or printed. A component that renders only part of its content then renders all of it. */
export const usePrintJob = create<PrintJob | null>(() => null);

const endJob = () => usePrintJob.setState(null, true);

/** Starts a job when the browser prints by itself. It does not wait, so only what has been loaded can be rendered. */
export function watchPrinting(): void {
  addEventListener("beforeprint", () => flushSync(() => usePrintJob.setState((job) => job ?? {}, true)));
  addEventListener("afterprint", endJob);
}

function isLoading(): boolean {
  const frames = [...document.querySelectorAll("iframe")].flatMap((frame) => frame.contentDocument ?? []);
  const images = [document, ...frames].flatMap((page) => [...page.images]).filter((image) => !image.complete);
  const pending = [...document.querySelectorAll(`main :is(${LOADING})`), ...images];
  return queryClient.isFetching() > 0 || pending.some((element) => !element.closest(".no-print"));
}

/** Renders the whole page, waits up to 30 seconds for its content, and opens the browser's print dialog. */
export async function printPage(job: PrintJob = {}): Promise<void> {
  usePrintJob.setState(job, true);
  const preparing = new AbortController();
  toast(t("ui.print.preparing"), { until: preparing.signal });
  const deadline = Date.now() + WAIT_MAX_MS;
  for (let idle = 0; idle < IDLE_CHECKS && Date.now() < deadline; idle = isLoading() ? 0 : idle + 1)
    await new Promise((resolve) => setTimeout(resolve, CHECK_MS));
  preparing.abort();
  if (usePrintJob.getState() !== job) return;
  print();
  // A browser that refuses to print sends no `afterprint`.
  const controller = new AbortController();
  const resume = () => {
    controller.abort();
    if (usePrintJob.getState() === job) endJob();
  };
  for (const type of ["pointerdown", "keydown"])
    addEventListener(type, resume, { capture: true, signal: controller.signal });
}

/** A remark that appears only on paper. By default, it says that a list has more rows than were loaded. */
export function PrintNote({ children = t("ui.print.partial") }: { children?: string }) {
  return usePrintJob() && <p className="print-note">{children}</p>;
}

/** A `rangeExtractor` that makes a virtualized list render every row. */
export const allRows = ({ count }: { count: number }) => [...Array(count).keys()];
