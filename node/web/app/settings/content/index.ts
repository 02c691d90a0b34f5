export * from "./AgentStatusesPage";
export * from "./DispositionsPage";
export * from "./FieldsPage";
export * from "./TagsPage";
