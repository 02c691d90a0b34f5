export * from "./AgentStatusesPage";
export * from "./CannedResponsesPage";
export * from "./DispositionsPage";
export * from "./FieldsPage";
export * from "./TagsPage";
