import { type PendingCommand, readStored, upload, writeStored } from "@kaiwa/sdk";
import type { ChatContext } from "../context";
import { t } from "../i18n";

/** A file that is staged, uploading or has failed. */
export interface Attachment {
  readonly file: File;
  readonly removal: AbortController;
  /** The stored fraction, from 0 to 1, while the file is uploading. */
  progress?: number;
  error?: unknown;
  /** The last attempt. Continuing it cannot post the file twice. */
  attempt?: { conversation: string; path: string };
}

interface StoredDraft extends Pick<Draft, "text" | "answers"> {
  /** The names of the files that were unsent when the tab's previous page was left. */
  lostFiles: string[];
}

/** What the customer has entered and the server has not accepted. The text and answers last as long as the tab. */
export class Draft {
  text = "";
  /** The answers of the pre-chat form, by field name. */
  answers: Record<string, string> = {};
  attachments: Attachment[] = [];
  /** Why the files chosen last were not staged. Writing or sending clears it. */
  refusal = "";
  readonly #visitorKey: string;
  readonly #signedKey: string;
  readonly #onChange: () => void;
  readonly #notify: (text: string) => void;
  #key: string;
  #uploads = Promise.resolve();

  constructor(key: string, onChange: () => void, notify: (text: string) => void) {
    this.#key = this.#visitorKey = key;
    this.#signedKey = `${key}:signed`;
    this.#onChange = onChange;
    this.#notify = notify;
    this.#restore();
  }

  /** Stores the draft where the next page finds it only after `identify`, because the site's session may have ended. */
  signIn(): void {
    if (this.#key === this.#signedKey) return;
    writeStored(this.#key, null);
    this.#key = this.#signedKey;
    this.#restore();
    this.update({});
  }

  #restore(): void {
    const stored = readStored<StoredDraft>(this.#key);
    if (!stored) return;
    const text = [stored.text, this.text].filter(Boolean).join("\n");
    this.update({ text, answers: { ...stored.answers, ...this.answers } });
    if (stored.lostFiles?.length) this.#notify(t("composer.interrupted", { name: stored.lostFiles.join(", ") }));
  }

  get staged(): Attachment[] {
    return this.attachments.filter(({ progress }) => progress === undefined);
  }

  update(change: Partial<Pick<Draft, "text" | "answers" | "attachments">>): void {
    if (change.text !== undefined) this.refusal = "";
    const { text, answers, attachments } = Object.assign(this, change);
    writeStored(this.#key, { text, answers, lostFiles: attachments.map(({ file }) => file.name) });
    this.#onChange();
  }

  /** Takes back the messages in a stored outbox that no connection will send, because its visitor has signed in. */
  recover(outboxKey: string): void {
    const unsent = readStored<{ pending: PendingCommand[] }>(outboxKey)?.pending.flatMap(({ command }) =>
      command.type === "message" && !command.body.media_type ? command.body.text : [],
    );
    if (!unsent?.length) return;
    this.update({ text: [...unsent, this.text].join("\n").trim() });
    writeStored(outboxKey, null);
  }

  signOut(): void {
    writeStored(this.#signedKey, null);
    this.#key = this.#visitorKey;
    for (const attachment of this.attachments) this.remove(attachment);
    this.update({ text: "", answers: {} });
  }

  /** Stages the files that are not empty. `refusals` explain those that the caller has left out. */
  stage(files: Iterable<File>, refusals: string[] = []): Attachment[] {
    const added: Attachment[] = [];
    for (const file of files) {
      if (file.size) added.push({ file, removal: new AbortController() });
      else refusals.push(t("composer.empty", { name: file.name }));
    }
    this.refusal = refusals.join(" ");
    this.update({ attachments: [...this.attachments, ...added] });
    return added;
  }

  remove(attachment: Attachment): void {
    attachment.removal.abort();
    this.update({ attachments: this.attachments.filter((other) => other !== attachment) });
  }

  /** Uploads files to the selected conversation, in order. A file that fails is staged again, with its error. */
  sendFiles({ http, current: conversation }: ChatContext, attachments = this.staged): void {
    if (!conversation) return;
    for (const attachment of attachments) {
      const set = (change: Partial<Attachment>) => {
        Object.assign(attachment, change);
        this.#onChange();
      };
      const { file, attempt, removal } = attachment;
      set({ progress: 0, error: undefined });
      this.#uploads = this.#uploads.then(async () => {
        try {
          await upload(http, conversation, file, {
            signal: removal.signal,
            resume: attempt?.conversation === conversation ? attempt.path : undefined,
            onCreated: (path) => set({ attempt: { conversation, path } }),
            onProgress: (progress) => set({ progress }),
          });
          this.remove(attachment);
        } catch (error) {
          set({ progress: undefined, error });
        }
      });
    }
  }
}
