import { randomUUID } from "node:crypto";
import type { Workspace } from "./workspace";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** A resolved conversation. The defaults are an email in Support that Mia Berg answered a week ago. */
export interface PastConversation {
  name: string;
  text: string;
  reply?: string;
  subject?: string;
  daysAgo?: number;
  channel?: string;
  queue?: string;
  agent?: string;
  tags?: string[];
  rating?: number;
  /** Contact fields besides `name` and `email`. */
  fields?: Record<string, string>;
}

/** Imports history and returns the conversation IDs. Later chats and email from a name belong to the same contact. */
export function importHistory(workspace: Workspace, history: PastConversation[]): Promise<string[]> {
  const lines = history.map(({ name, text, reply, subject, daysAgo = 7, fields, ...rest }) => {
    const id = name.toLowerCase().replaceAll(" ", ".");
    const start = Math.round(Date.now() - daysAgo * DAY_MS - 10 * MINUTE_MS);
    return {
      external_id: randomUUID(),
      contact: { id, fields: { name, email: `${id}@example.org`, ...fields } },
      channel: "email",
      queue: "Support",
      agent: "Mia Berg",
      attributes: { subject },
      started_at_ms: start,
      closed_at_ms: start + 9 * MINUTE_MS,
      messages: [
        { author: "customer", at_ms: start, text },
        { author: "agent", at_ms: start + 4 * MINUTE_MS, text: reply ?? "Thank you. I have taken care of it." },
      ],
      ...rest,
    };
  });
  return workspace.import(lines);
}

const EMAILS = [
  [
    "Oliver Grant",
    "Wholesale prices for our three cafés",
    "We use about 12 kg of sencha a month. Is there a discount?",
  ],
  ["Priya Raman", "Charged twice for order 10517", "My statement shows two payments of $64.00. Please refund one."],
  ["Jonas Weber", "Change of delivery address", "I am moving on Friday. Can the next box go to my new address?"],
  ["Amara Diallo", "Is the genmaicha gluten-free?", "My daughter has celiac disease, so I need to be sure."],
  [
    "Alexandra Konstantinopoulou-Whitfield",
    "Gift boxes for a wedding in June, with printed name cards and delivery to two different venues",
    "We expect 140 guests. How early would we have to order?",
  ],
] as const;

/**
 * Fills the default tenant for screenshots: three resolved conversations, three open ones of Mia's, one of Ken's that
 * mentions her, and five unassigned ones. Call it while all agents are offline. `featured` has the richest transcript.
 */
export async function seedInbox(workspace: Workspace) {
  const [mia, ken] = [workspace.staff("Mia Berg"), workspace.staff("Ken Sato")];
  const sue = workspace.staff("Sue Okafor", "supervisor");
  const assignee = await mia.id();
  const history = await importHistory(workspace, [
    { name: "Paula Marsh", subject: "Brewing gyokuro", text: "How hot should the water be?", daysAgo: 28, rating: 5 },
    { name: "Paula Marsh", channel: "web_chat", text: "Is the blue teapot back in stock?", daysAgo: 9 },
    { name: "Nora Lind", subject: "Late parcel", text: "Where is my order?", agent: "Ken Sato", tags: ["shipping"] },
  ]);
  const emails = await Promise.all(EMAILS.map(([name, subject, text]) => workspace.email({ name, subject, text })));
  const [wholesale, refund] = emails;
  if (!wholesale || !refund) throw new Error("too few sample emails");
  await workspace.message({ from: "+819055500123", name: "佐藤 由紀", text: "抹茶のギフト包装はできますか？" });
  const whatsapp = await workspace.message({
    from: "+15555550142",
    name: "Diego Alvarez",
    text: "Has my order shipped?",
  });
  const chat = await workspace.chat("Ann Lee", "Hi! Which matcha do you recommend for lattes?");
  const subject = "Teapot arrived with a cracked lid";
  const featured = await workspace.email({
    subject,
    text: "Hello,\n\nMy order 10482 arrived today, but the lid of the teapot is cracked. It is a present for Saturday. Could you send a replacement in time?\n\nThanks,\nPaula",
  });

  await sue.update(wholesale.id, { assignee, add_tags: ["wholesale"] });
  await sue.update(whatsapp.id, { assignee, add_tags: ["shipping"] });
  await sue.update(refund.id, { assignee: await ken.id(), team: "Finance", priority: 9, add_tags: ["refund"] });
  await ken.note(refund.id, "@Mia Berg did you already refund this one?", [mia]);
  await sue.update(featured.id, { assignee, team: "Customer care", priority: 7, add_tags: ["shipping", "vip"] });
  await mia.note(featured.id, "The warehouse has two left. Express shipping is approved.");
  await mia.send(featured.id, "I am sorry, Paula. A new teapot will reach you **by Thursday**.", "text/markdown");
  await workspace.email({ subject: `Re: ${subject}`, text: "Wonderful, thank you! Should I return the broken one?" });
  return { featured, chat, whatsapp, emails, history };
}
