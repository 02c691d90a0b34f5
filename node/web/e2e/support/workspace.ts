import { createHmac, randomBytes, randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createTransport, type SendMailOptions } from "nodemailer";
import { parse, stringify, type TomlTable } from "smol-toml";
import { Api, type Schemas } from "./api";
import type { Cluster } from "./cluster";
import { Mailbox } from "./mailbox";
import { startServer } from "./network";
import { Person, Staff } from "./people";
import { waitFor } from "./wait";

export const SHOP = readFileSync(new URL("shop.toml", import.meta.url), "utf8");

const KEY = { kid: "test", algorithm: "HS256", secret: randomBytes(32).toString("hex") };
const PROVIDER_KEY = randomBytes(16).toString("hex");
const tenantCounts = new WeakMap<Cluster, number>();

/** A conversation as staff saw it on arrival, with its ID and its permalink in the application. */
export type Started = Schemas["Conversation"] & { id: string; path: string };

/** A message that kaiwa sent to the stub messaging provider. */
export interface ProviderMessage {
  account: string;
  id: string;
  to: string;
  text: string;
}

type EmailOptions = Omit<SendMailOptions, "from"> & { subject: string; name?: string; from?: string };

const slug = (name: string) => name.toLowerCase().replaceAll(" ", ".");

const started = (conversation: Schemas["Conversation"]): Started => ({
  ...conversation,
  id: conversation.conversation,
  path: `/conversations/${conversation.number}`,
});

/** A tenant of one test, with its staff and the far ends of its channels. */
export class Workspace {
  /** The tenant ID. */
  id = "";
  readonly name: string;
  /** The domain of the support mailbox and of staff addresses. It is unique in the cluster. */
  readonly domain: string;
  readonly cluster: Cluster;
  /** The operator's API. Paths are relative to `/v1/admin/tenants/{tenant}`. */
  readonly admin: Api;
  /** Receives the email that the workspace sends to customers. */
  readonly mailbox = new Mailbox();
  /** The WhatsApp and SMS messages that the workspace has sent. */
  readonly sentMessages: ProviderMessage[] = [];
  readonly #config: TomlTable;
  #provider?: Awaited<ReturnType<typeof startServer>>;

  constructor(cluster: Cluster) {
    const count = (tenantCounts.get(cluster) ?? 0) + 1;
    tenantCounts.set(cluster, count);
    this.cluster = cluster;
    this.name = count === 1 ? "Hana Tea" : `Hana Tea ${count}`;
    this.domain = `${this.name.toLowerCase().replaceAll(" ", "")}.test`;
    this.admin = new Api(() => `${cluster.running.adminUrl}/v1/admin/tenants/${this.id}`, cluster.adminKey);
    this.#config = { tenant: { name: this.name }, key: [KEY] };
  }

  async start(...files: string[]) {
    await this.mailbox.start();
    this.#provider = await startServer(({ url = "" }, body) => {
      const id = randomUUID();
      this.sentMessages.push({ ...JSON.parse(body), account: url.slice(1), id });
      return { json: { id } };
    });
    await this.load(...files);
  }

  async stop() {
    this.#provider?.stop();
    await this.mailbox.stop();
  }

  /** The origin of the first running node. */
  get url() {
    return this.cluster.running.url;
  }

  /** Adds tenant file TOML to the configuration. An item with an existing name keeps the settings that it omits. */
  async load(...files: string[]) {
    for (const file of files) {
      const text = file
        .replaceAll("$DOMAIN", this.domain)
        .replaceAll("$SMTP_URL", this.mailbox.url)
        .replaceAll("$PROVIDER_URL", this.#provider?.origin ?? "")
        .replaceAll("$PROVIDER_KEY", PROVIDER_KEY);
      merge(this.#config, parse(text));
    }
    const path = join(this.cluster.directory, `${this.domain}.toml`);
    writeFileSync(path, stringify(this.#config));
    this.id = /ten_\w+/.exec(await this.cluster.cli("tenant", "load", path))?.[0] ?? this.id;
  }

  /** Signs a token. It has no `nbf` claim, so a node whose clock is set back accepts it. */
  token(role: string, sub: string, claims: object = {}): string {
    const payload = { tenant: this.id, role, sub, aud: "kaiwa", exp: Math.floor(Date.now() / 1000) + 86_000 };
    const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString("base64url");
    const signed = `${encode({ alg: KEY.algorithm, kid: KEY.kid })}.${encode({ ...payload, ...claims })}`;
    return `${signed}.${createHmac("sha256", KEY.secret).update(signed).digest("base64url")}`;
  }

  /** Returns the agent whom the tenant file calls `name`. `role` is the token's role. */
  staff(name: string, role = "agent"): Staff {
    return new Staff(() => this.url, this.token(role, name), name);
  }

  customer(id: string, claims: object = {}): Person {
    return new Person(() => this.url, this.token("customer", id, claims), id);
  }

  leader() {
    return this.cluster.leader(this.id);
  }

  async queueId(name: string): Promise<string> {
    const { queues } = await this.admin.get<Schemas["QueueList"]>("/queues");
    const queue = queues.find(({ settings }) => settings.name === name);
    if (!queue) throw new Error(`there is no queue "${name}"`);
    return queue.id;
  }

  /** Gives a staff member an account by accepting an invitation, and returns its credentials. */
  async createAccount(person: Staff) {
    const account = { email: `${slug(person.name)}@${this.domain}`, password: "quiet harbor 81 lantern" };
    const invitation = { agent: await person.id(), email: account.email, send_email: false };
    const { url } = await this.admin.post<Schemas["AccountLink"]>("/invitations", invitation);
    const token = new URLSearchParams(new URL(url).hash.slice(1)).get("invitation");
    await person.post("/v1/invitations/accept", { token, password: account.password });
    return account;
  }

  /** Starts a live chat as the customer `name`. The customer ID of "Ann Lee" is `ann.lee`. */
  async chat(name: string, text: string, options: Schemas["StartBody"] = {}) {
    const person = this.customer(slug(name));
    const { receipt } = await person.post<Schemas["StartConversationResponse"]>("/v1/conversations", {
      message: { text },
      ...options,
      attributes: { name, ...options.attributes },
    });
    const chat = started(await this.admin.get(`/conversations/${receipt.conversation}`));
    return {
      ...chat,
      person,
      send: (message: string, mediaType?: string) => person.send(chat.id, message, mediaType),
      /** Returns the messages that the customer can see. */
      messages: () => person.messages(chat.id),
    };
  }

  /**
   * Delivers an email from a verified sender over LMTP. The default sender is "Paula Marsh", and the default address
   * follows from the name: `paula.marsh@example.org`. To reply to an email, set `inReplyTo` to its `messageId`.
   */
  async deliverEmail({ name = "Paula Marsh", from = `${slug(name)}@example.org`, ...email }: EmailOptions) {
    const lmtp = { host: "127.0.0.1", port: this.cluster.running.ports.lmtp, lmtp: true, ignoreTLS: true };
    const to = email.to ?? `support@${this.domain}`;
    const headers = { "Authentication-Results": `mx.test; dmarc=pass header.from=${from.split("@")[1]}` };
    const transport = createTransport(lmtp);
    const { messageId } = await transport.sendMail({ from: { name, address: from }, to, headers, ...email });
    return { from, messageId };
  }

  /** Like {@link deliverEmail}, but also waits until lists have a conversation with the subject, and returns it. */
  async email(options: EmailOptions) {
    const sent = await this.deliverEmail(options);
    const subjects: unknown[] = [options.subject, options.subject.replace(/^Re: /, "")];
    return { ...(await this.#newest("email", ({ attributes }) => subjects.includes(attributes?.subject))), ...sent };
  }

  /** Delivers a customer's WhatsApp (by default) or SMS message. `from` is a phone number. */
  async deliverMessage({ account = "whatsapp", ...message }: MessageOptions) {
    await this.#webhook(account, { messages: [{ id: randomUUID(), ...message }], receipts: [] });
  }

  /** Like {@link deliverMessage}, but also waits until lists have the sender's conversation, and returns it. */
  async message(options: MessageOptions): Promise<Started> {
    await this.deliverMessage(options);
    const digits = options.from.replace("+", "");
    return this.#newest(options.account ?? "whatsapp", (conversation) => JSON.stringify(conversation).includes(digits));
  }

  /** Reports the delivery state of one of the WhatsApp {@link sentMessages}. */
  async receipt({ account, id, to }: ProviderMessage, state: "delivered" | "read" | "failed") {
    await this.#webhook(account, { messages: [], receipts: [{ id, to, state }] });
  }

  /** Imports closed conversations in the format of `kaiwa import`, and returns their IDs. Throws if a line fails. */
  async import(lines: object[]): Promise<string[]> {
    const body = new Blob([lines.map((line) => JSON.stringify(line)).join("\n")], { type: "application/x-ndjson" });
    const { results } = await this.admin.post<Schemas["ImportReport"]>("/import/conversations", body);
    return results.map(({ conversation, status, line, error }) => {
      if (status !== "imported" || !conversation) throw new Error(`line ${line}: ${status}: ${error}`);
      return conversation;
    });
  }

  #webhook(account: string, body: object) {
    return new Api(() => this.url, "").post(`/v1/channels/${this.id}/${account}?key=${PROVIDER_KEY}`, body);
  }

  async #newest(channel: string, matches: (conversation: Schemas["Conversation"]) => boolean) {
    const path = `/conversations?channel=${channel}&sort=updated&order=desc&limit=20`;
    const find = async () => (await this.admin.get<Schemas["ConversationPage"]>(path)).conversations.find(matches);
    return started(await waitFor(`the ${channel} conversation`, find));
  }
}

interface MessageOptions {
  account?: string;
  from: string;
  name?: string;
  text: string;
}

function merge(config: TomlTable, addition: TomlTable) {
  for (const [section, value] of Object.entries(addition)) {
    if (!Array.isArray(value)) {
      config[section] = { ...(config[section] as TomlTable), ...(value as TomlTable) };
      continue;
    }
    const items = (config[section] ?? []) as TomlTable[];
    for (const item of value as TomlTable[]) {
      const existing = items.find(({ name }) => name !== undefined && name === item.name);
      if (existing) Object.assign(existing, item);
      else items.push(item);
    }
    config[section] = items;
  }
}
