export { ConnectionBanner } from "./ConnectionBanner";
export { NotificationsButton } from "./NotificationsButton";
export { Offers } from "./Offers";
export { StatusMenu } from "./StatusMenu";
export { setStatus } from "./status";
