import type { Conversation } from "@kaiwa/sdk";

/** Whether the customer stays connected to an outside number after the agents leave. Only one who dialed in does. */
export function canTransferOutside({ attributes, callback }: Conversation): boolean {
  const isRedialed = String(attributes?.["token.voice_bridge"]).endsWith(" recovered");
  return !callback && !isRedialed && attributes?.["token.dial_status"] === undefined;
}
