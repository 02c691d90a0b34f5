import { useNavigate } from "@tanstack/react-router";
import { Ban, Download, Ellipsis, Merge, Pencil, Printer, SquarePen, Trash2 } from "lucide-react";
import { lazy, useState } from "react";
import { exportContact, showError, subscriptionAction, withUndo } from "@/contacts/actions";
import { ContactDialog } from "@/contacts/ContactDialog";
import { contactName } from "@/contacts/display";
import { keptData } from "@/contacts/erasure";
import { MergeDialog } from "@/contacts/MergeDialog";
import { type Contact, ofContact, resetContacts, setBlocked, useBlockStatus } from "@/contacts/queries";
import { api, unwrap, useAdministrators, useCan, useCanOnContacts } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { Button, ConfirmDialog, IconButton, Menu, MenuItem, MenuTrigger, printPage, toast, useIsPhone } from "@/ui";

const NewConversationDialog = lazy(async () => ({
  default: (await import("@/composer/NewConversationDialog")).NewConversationDialog,
}));

/** The buttons and the menu in the header of a contact's page, with their dialogs. */
export function ContactActions({ contact }: { contact: Contact }) {
  const { customer } = contact;
  const name = contactName(contact);
  const navigate = useNavigate();
  const [dialog, setDialog] = useState<"edit" | "message" | "merge" | "erase">();
  const close = () => setDialog(undefined);
  const isBlocked = useBlockStatus(customer).data?.blocked ?? false;
  const isPhone = useIsPhone();
  const canEdit = useCan("contacts:write");
  const canMessage = useCan("conversations:handle");
  const canMerge = useCanOnContacts("contacts:merge");
  const canBlock = useCanOnContacts("blocklist:write");
  const canExport = useCan("data:export");
  const canErase = useCan("data:erase");
  const names = useAdministrators();
  useCommands(
    [
      {
        id: "contact.edit",
        group: t("contacts.contact"),
        label: t("contacts.edit"),
        keywords: t("contacts.keywords.edit"),
        icon: Pencil,
        shortcut: "e",
        run: () => setDialog("edit"),
      },
    ],
    canEdit,
  );

  function toggleBlock() {
    const message = t(isBlocked ? "directory.unblock.done" : "directory.block.done", { name });
    withUndo(message, (isDone) => setBlocked(customer, isDone !== isBlocked)).catch(showError);
  }
  async function erase() {
    const erasure = await unwrap(api.DELETE("/v1/contacts/{customer}", ofContact(customer)));
    await navigate({ to: "/contacts", replace: true });
    resetContacts();
    toast.success(t("privacy.eraseContact.done", { count: erasure.conversations }));
    for (const { text, ids } of keptData(erasure)) toast([text, ...ids.slice(0, 3)].join(" "));
  }

  const subscription = subscriptionAction(contact);
  const items = [
    { isShown: canMessage && isPhone, label: t("directory.message"), icon: SquarePen, run: () => setDialog("message") },
    {
      isShown: canMerge || canEdit,
      isLocked: !canMerge,
      keywords: t("contacts.keywords.merge"),
      label: t("directory.merge"),
      icon: Merge,
      run: () => setDialog("merge"),
    },
    { isShown: true, label: t("ui.print"), icon: Printer, run: () => printPage() },
    {
      isShown: canExport || canEdit,
      isLocked: !canExport,
      keywords: t("directory.keywords.export"),
      label: t("contacts.export.one"),
      icon: Download,
      run: () => exportContact(customer, name).catch(showError),
    },
    {
      isShown: canEdit,
      keywords: subscription.keywords,
      label: subscription.label,
      icon: subscription.icon,
      run: subscription.run,
    },
    {
      isShown: canBlock || canEdit,
      isLocked: !canBlock,
      keywords: t("contacts.keywords.block"),
      label: t(isBlocked ? "directory.unblock" : "directory.block"),
      icon: Ban,
      run: toggleBlock,
    },
    {
      isShown: canErase || canEdit,
      isLocked: !canErase,
      keywords: t("directory.keywords.erase"),
      label: t("privacy.eraseContact"),
      icon: Trash2,
      isDanger: true,
      run: () => setDialog("erase"),
    },
  ].filter(({ isShown }) => isShown);
  useCommands(
    items
      .filter(({ isLocked }) => !isLocked)
      .map(({ label, icon, keywords, run }) => ({
        id: `contact.${label}`,
        group: t("contacts.contact"),
        label,
        icon,
        keywords,
        run,
      })),
  );

  return (
    <>
      {canEdit && (
        <Button icon={Pencil} onPress={() => setDialog("edit")}>
          {t("common.edit")}
        </Button>
      )}
      {canMessage && !isPhone && (
        <Button variant="primary" icon={SquarePen} onPress={() => setDialog("message")}>
          {t("directory.message")}
        </Button>
      )}
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("directory.moreActions")} />
        <Menu placement="bottom end">
          {items.map(({ label, icon, isDanger, isLocked, run }) => (
            <MenuItem
              key={label}
              id={label}
              icon={icon}
              isDanger={isDanger}
              isDisabled={isLocked}
              description={isLocked ? t("contacts.askOther", { names }) : undefined}
              onAction={run}
            >
              {label}
            </MenuItem>
          ))}
        </Menu>
      </MenuTrigger>
      {dialog === "edit" && <ContactDialog contact={contact} onClose={close} />}
      {dialog === "merge" && <MergeDialog contact={contact} onClose={close} />}
      {dialog === "message" && (
        <Isolated>
          <NewConversationDialog isOpen onOpenChange={close} customer={customer} />
        </Isolated>
      )}
      <ConfirmDialog
        title={t("privacy.eraseContact.title", { name })}
        confirmLabel={t("privacy.eraseContact.confirm")}
        isDanger
        isOpen={dialog === "erase"}
        onOpenChange={close}
        onConfirm={erase}
      >
        {t("privacy.eraseContact.description")} {isBlocked && t("privacy.eraseContact.blocked")}
      </ConfirmDialog>
    </>
  );
}
