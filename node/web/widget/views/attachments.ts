import { FileText, Paperclip, X } from "lucide";
import type { Attachment } from "../chat/draft";
import { h, icon, iconButton, setChildren, setText } from "../dom";
import { formatSize } from "../format";
import { errorText, t } from "../i18n";
import type { Messenger } from "../messenger";
import { keyedViews, type View } from "./view";

const THUMBNAIL_PX = 80;

/** The server's limit, in MiB. */
const FILE_MAX_MIB = 10;

function limitsOf({ settings }: Messenger) {
  const { file_max_mib, file_types = [] } = settings?.widget ?? {};
  return { mib: file_max_mib ?? FILE_MAX_MIB, types: file_types.map((type) => `.${type}`) };
}

/** Stages the files that the widget accepts, and says why it does not accept the others. */
function stageAccepted(messenger: Messenger, files: Iterable<File>): void {
  const { mib, types } = limitsOf(messenger);
  const refusals: string[] = [];
  const accepted = [...files].filter(({ name, size }) => {
    if (!mib) refusals[0] = t("error.file_type_not_allowed");
    else if (types.length && !types.some((type) => name.toLowerCase().endsWith(type)))
      refusals.push(t("composer.wrongType", { name, types: types.join(", ") }));
    else if (size > mib << 20) refusals.push(t("composer.tooLarge", { name, size: formatSize(mib * 1e6) }));
    else return true;
    return false;
  });
  messenger.isWriting = true;
  messenger.draft.stage(accepted, refusals);
}

/** Stages the files that are dropped on `area` or pasted into it. */
export function acceptFiles(messenger: Messenger, area: HTMLElement): void {
  const stage = (event: Event, data: DataTransfer | null) => {
    delete area.dataset.drop;
    if (!data?.files.length) return;
    event.preventDefault();
    event.stopPropagation();
    stageAccepted(messenger, data.files);
  };
  area.ondragover = (event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    area.dataset.drop = t("composer.drop");
  };
  area.ondragleave = () => delete area.dataset.drop;
  area.ondrop = (event) => stage(event, event.dataTransfer);
  area.onpaste = (event) => {
    // Office applications add a picture of the copied text.
    if (!event.clipboardData?.types.includes("text/rtf")) stage(event, event.clipboardData);
  };
}

/** Draws on a canvas, because the host page's policy may forbid `blob:` images. */
function thumbnail(file: File): HTMLElement {
  const element = h("span", { className: "thumbnail" }, icon(FileText));
  const draw = (bitmap: ImageBitmap) => {
    const canvas = h("canvas", { width: bitmap.width, height: bitmap.height });
    canvas.getContext("2d")?.drawImage(bitmap, 0, 0);
    element.replaceChildren(canvas);
  };
  // An image that the browser cannot decode keeps the icon.
  if (file.type.startsWith("image/")) createImageBitmap(file, { resizeWidth: THUMBNAIL_PX }).then(draw, () => {});
  return element;
}

function attachmentView({ draft }: Messenger, attachment: Attachment): View {
  const { name, size } = attachment.file;
  const bytes = h("small", { className: "muted" }, formatSize(size));
  const failure = h("small", { className: "error", role: "alert" });
  const bar = h("progress", { "aria-label": t("composer.uploading", { name }) });
  const remove = iconButton(X, t("composer.remove", { name }), { onclick: () => draft.remove(attachment) });
  const details = h("div", {}, h("bdi", { className: "truncate" }, name), bytes, bar, failure);
  return {
    element: h("li", {}, thumbnail(attachment.file), details, remove),
    update() {
      const { progress, error } = attachment;
      bar.hidden = progress === undefined;
      bar.value = progress ?? 0;
      bytes.hidden = !bar.hidden || Boolean(error);
      setText(failure, error ? t("message.failed", { reason: errorText(error) }) : "");
    },
  };
}

/** The list of the draft's files, the reason for any refused ones, and the button that adds to the list. */
export function attachmentsView(messenger: Messenger, signal: AbortSignal) {
  const element = h("ul", { id: "attachments" });
  const refusal = h("p", { id: "file-error", className: "error", "aria-live": "assertive" });
  const picker = h("input", { type: "file", multiple: true });
  picker.onchange = () => {
    stageAccepted(messenger, picker.files ?? []);
    picker.value = "";
  };
  const rows = keyedViews<Attachment>(
    signal,
    (item) => item,
    (item) => attachmentView(messenger, item),
  );
  const button = iconButton(Paperclip, t("composer.attach"), { id: "file", onclick: () => picker.click() });
  return {
    element,
    refusal,
    button,
    update() {
      const { mib, types } = limitsOf(messenger);
      button.hidden = !mib;
      setText(refusal, messenger.draft.refusal);
      picker.accept = types.join();
      setChildren(element, ...rows(messenger.draft.attachments));
    },
  };
}
