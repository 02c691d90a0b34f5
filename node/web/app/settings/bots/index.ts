export * from "./BotsPage";
export * from "./FlowsPage";
