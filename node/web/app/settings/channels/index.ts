export * from "./CallsPage";
export * from "./ChannelsPage";
export * from "./PhoneLinesPage";
