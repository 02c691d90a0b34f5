export { SessionCard } from "./SessionCard";
export { startCobrowsing } from "./start";
export { Viewer } from "./Viewer";
