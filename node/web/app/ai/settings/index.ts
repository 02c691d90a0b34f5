export * from "./AgentsPage";
export * from "./McpServersPage";
export * from "./ProvidersPage";
export * from "./ToolsPage";
