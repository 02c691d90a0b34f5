/** The shared draft of the routing policy: queues, skills, business hours, routing rules and SLAs. */
export { usePolicyDraft } from "./draft";
export * from "./model";
export * from "./PolicyPage";
