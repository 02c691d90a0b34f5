export { AudioSettingsDialog } from "./AudioSettingsDialog";
export { CallerHistory } from "./CallerHistory";
export { PhonePanel } from "./PhonePanel";
