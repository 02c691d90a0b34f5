import type { Party, RestClient, Schemas } from "@kaiwa/sdk";
import { t } from "../i18n";

const RETRY_MS = 30_000;
/** The shortest time between two requests for a profile that has loaded. */
const REFRESH_MS = 10_000;

/** How a sender appears to the customer. */
export interface Author {
  name: string;
  /** `brand` is the company as a whole. */
  kind: "person" | "bot" | "brand";
  /** The path of the avatar on any node. */
  image?: string | null;
  /** Marks a sender that is not a person. */
  label?: string;
}

/** Returns how an agent appears, or the company without a profile. */
export function authorOf(profile: Schemas["AgentProfile"] | undefined): Author {
  const { name, bot, avatar_url: image } = profile ?? {};
  const kind = bot ? "bot" : name ? "person" : "brand";
  return { name: name ?? t("author.support"), kind, image, label: bot ? t("author.bot") : undefined };
}

/** A cache of the agents' public profiles. */
export class Authors {
  readonly profiles = new Map<string, Schemas["AgentProfile"] | undefined>();
  readonly #http: RestClient;
  readonly #onChange: () => void;
  readonly #signal: AbortSignal;
  /** When each profile was loaded. A profile is absent while it is being refreshed. */
  readonly #loadedAt = new Map<string, number>();

  constructor(http: RestClient, signal: AbortSignal, onChange: () => void) {
    this.#signal = signal;
    this.#http = http;
    this.#onChange = onChange;
  }

  of(party: Party): Author {
    if (party.role === "external") return { name: party.name, kind: "person" };
    if (party.role === "system") return { ...this.agent(), label: t("author.automated") };
    return this.agent(party.role === "agent" ? party.agent : undefined);
  }

  /** Returns the company until the agent's profile has loaded. */
  agent(id?: string | null): Author {
    if (id && !this.profiles.has(id)) void this.#load(id);
    return authorOf(this.profiles.get(id ?? ""));
  }

  /** Loads a profile again, because the agent may have changed their name or photo. */
  refresh(id: string): void {
    const loadedAt = this.#loadedAt.get(id);
    if (loadedAt === undefined) return;
    this.#loadedAt.delete(id);
    setTimeout(() => this.#signal.aborted || this.#load(id), loadedAt + REFRESH_MS - performance.now());
  }

  async #load(id: string): Promise<void> {
    this.profiles.set(id, this.profiles.get(id));
    try {
      this.profiles.set(id, await this.#http.json("GET", `/v1/agents/${id}/profile`));
      this.#onChange();
    } catch {
      if (!this.profiles.get(id)) setTimeout(() => this.profiles.delete(id), RETRY_MS);
    }
    if (this.profiles.get(id)) this.#loadedAt.set(id, performance.now());
  }
}
