export * from "./ArticlesPage";
export * from "./AssistantsPage";
export * from "./ProvidersPage";
