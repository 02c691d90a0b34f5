import { usePageLocation } from "@/forms";
import { ConnectPage } from "./ConnectPage";
import { MailboxesPage } from "./MailboxesPage";
import { MailboxPage } from "./MailboxPage";

/** The list of mailboxes, `connect`, and `mailboxes/NAME`. */
export function EmailPage() {
  const [section, ...rest] = usePageLocation().segments;
  const name = rest.join("/");
  if (section === "connect") return <ConnectPage />;
  return name ? <MailboxPage key={name} name={name} /> : <MailboxesPage />;
}
