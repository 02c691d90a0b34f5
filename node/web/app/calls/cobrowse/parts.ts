export { SessionCard } from "./SessionCard";
export { CobrowseSession } from "./session";
export { Viewer } from "./Viewer";
