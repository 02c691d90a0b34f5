export * from "./AgentsPage";
export { AiHomePage } from "./AiHomePage";
export * from "./McpServersPage";
export * from "./ProvidersPage";
export * from "./ToolsPage";
