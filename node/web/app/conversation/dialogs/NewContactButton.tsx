import { UserRoundPlus } from "lucide-react";
import { type ReactNode, useState } from "react";
import { ContactDialog } from "@/contacts/ContactDialog";
import type { Contact } from "@/contacts/queries";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { Button } from "@/ui";
import styles from "./Dialogs.module.css";

/** Puts a button that creates a contact beside a contact picker, if the user may create one. */
export function NewContactButton({
  onCreated,
  children,
}: {
  onCreated: (contact: Contact) => void;
  children: ReactNode;
}) {
  const canCreate = useCan("contacts:write");
  const [isOpen, setOpen] = useState(false);
  return (
    <div className={styles.beside}>
      {children}
      {canCreate && (
        <Button icon={UserRoundPlus} onPress={() => setOpen(true)}>
          {t("contacts.new")}
        </Button>
      )}
      {isOpen && <ContactDialog onCreated={onCreated} onClose={() => setOpen(false)} />}
    </div>
  );
}
