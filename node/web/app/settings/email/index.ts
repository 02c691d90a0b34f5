export { ConnectPage } from "./ConnectPage";
export { MailboxesPage } from "./MailboxesPage";
export { MailboxPage } from "./MailboxPage";
