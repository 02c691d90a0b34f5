export { AudioSettingsDialog } from "./AudioSettingsDialog";
export { CallerMatches } from "./CallerMatches";
export { PhonePanel } from "./PhonePanel";
