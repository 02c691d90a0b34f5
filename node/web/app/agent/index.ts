export { ConnectionBanner } from "./ConnectionBanner";
export { NotificationsButton } from "./NotificationsButton";
export { setStatus } from "./status";
