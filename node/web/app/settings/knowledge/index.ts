export * from "./AssistantsPage";
