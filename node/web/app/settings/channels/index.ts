export * from "./CallsPage";
export * from "./ChannelsPage";
