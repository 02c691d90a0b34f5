import { Api, type Schemas } from "./api";
import { waitFor } from "./wait";

/** A customer or staff member who acts through the public API. `id` parameters are conversation IDs. */
export class Person extends Api {
  readonly name: string;

  constructor(base: () => string, token: string, name: string) {
    super(base, token);
    this.name = name;
  }

  conversation(id: string) {
    return this.get<Schemas["Conversation"]>(`/v1/conversations/${id}`);
  }

  async send(id: string, text: string, mediaType = "text/plain") {
    await this.post(`/v1/conversations/${id}/messages`, { body: { text, media_type: mediaType } });
  }

  /** Returns all transcript entries that this person can see. */
  async entries(id: string, after = 0): Promise<Schemas["TranscriptEntry"][]> {
    const page = await this.get<Schemas["EntryPage"]>(`/v1/conversations/${id}/entries?after=${after}`);
    return page.next_after ? [...page.entries, ...(await this.entries(id, page.next_after))] : page.entries;
  }

  /** Returns the text of each message, oldest first. Notes and whispers are not messages. */
  async messages(id: string): Promise<string[]> {
    return (await this.entries(id)).flatMap(({ content }) => (content.kind === "message" ? [content.body.text] : []));
  }

  async markRead(id: string) {
    await this.put(`/v1/conversations/${id}/read`, { seq: (await this.conversation(id)).last_seq });
  }

  async close(id: string, options: Schemas["CloseBody"] = {}) {
    await this.post(`/v1/conversations/${id}/close`, options);
  }
}

export class Staff extends Person {
  me() {
    return this.get<Schemas["Me"]>("/v1/me");
  }

  /** Returns the agent ID. */
  async id(): Promise<string> {
    return (await this.get<Schemas["CurrentSession"]>("/v1/session")).agent;
  }

  /** Returns `offline`, `available`, `away`, `draining` or `disconnected`. */
  async presence() {
    const presence = (await this.me()).agent?.presence;
    return typeof presence === "object" ? Object.keys(presence)[0] : presence;
  }

  /** Becomes available, so that the router offers chats and assigns email. */
  async goOnline() {
    await this.post("/v1/me/sign-in", { presence: { state: "available" } });
  }

  /** Goes online, waits for the offer of conversation `id` (or any offer), accepts it and returns its ID. */
  async accept(id?: string): Promise<string> {
    await this.goOnline();
    const { conversation, epoch } = await waitFor(`an offer to ${this.name}`, async () =>
      (await this.me()).conversations.find((offer) => offer.phase === "offered" && (!id || offer.conversation === id)),
    );
    await this.post(`/v1/conversations/${conversation}/offer/accept`, { epoch });
    return conversation;
  }

  async note(id: string, text: string, mentioned: Staff[] = []) {
    const mentions = await Promise.all(mentioned.map((colleague) => colleague.id()));
    await this.post(`/v1/conversations/${id}/notes`, { body: { text }, mentions });
  }

  /** Turns notifications on, as the application does when it is first opened. */
  useNotifications() {
    return this.patch("/v1/me/notification-preferences", { language: "en" });
  }

  update(id: string, update: Schemas["ConversationUpdate"]) {
    return this.patch<Schemas["Conversation"]>(`/v1/conversations/${id}`, update);
  }
}
