export { CallControls } from "./CallControls";
export { Calls } from "./Calls";
