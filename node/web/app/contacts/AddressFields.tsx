import type { Schemas } from "@kaiwa/sdk";
import { Plus, X } from "lucide-react";
import { t } from "@/i18n";
import { Button, channelLabel, IconButton, Menu, MenuItem, MenuTrigger, TextField } from "@/ui";
import { emailOf, PHONE_CHANNELS, phoneOf } from "./display";
import styles from "./Forms.module.css";
import type { Contact } from "./queries";

type Address = Schemas["CustomerAddress"];

export interface AddressRow extends Address {
  key: number;
  /** The stored address that the row edits. */
  stored?: string;
  hasFocus?: boolean;
}

const label = (channel: string) => (channel === "sms" ? t("contacts.field.phone") : channelLabel(channel));

/** Returns a row for each address, and empty rows for a missing email address and phone number. */
export function addressRows(addresses: Address[]): AddressRow[] {
  const missing = (channel: string) =>
    addresses.some((one) => one.channel === channel) ? [] : [{ channel, address: "" }];
  return [...missing("email"), ...addresses, ...missing("sms")].map(({ channel, address }, key) => ({
    key,
    channel,
    address,
    stored: address,
  }));
}

function normalize({ channel, address, stored }: AddressRow): string {
  if (address === stored) return address;
  const text = address.normalize("NFKC").trim();
  if (PHONE_CHANNELS.includes(channel)) return text.replace(/\(0\)|[\s().ー-]/g, "");
  return channel === "email" ? text.toLowerCase() : text;
}

/** Returns the changes from `before` to `rows`. Untouched addresses are not sent, because that would verify them. */
export function addressChanges(before: Address[], rows: AddressRow[]) {
  const after = rows.map((row) => ({ channel: row.channel, address: normalize(row) })).filter(({ address }) => address);
  const without = (all: Address[], others: Address[]) =>
    all
      .filter((one) => !others.some(({ channel, address }) => channel === one.channel && address === one.address))
      .map(({ channel, address }) => ({ channel, address }));
  return { add_addresses: without(after, before), remove_addresses: without(before, after) };
}

const PRIMARIES = [
  { field: "primary_email", channels: ["email"], currentOf: emailOf },
  { field: "primary_phone", channels: PHONE_CHANNELS, currentOf: phoneOf },
];

/**
 * Returns the addresses that can be the primary one of each kind, and the value of its field, which is `null` without a
 * choice. `chosen` has the keys of rows, so that a choice follows the correction of its address.
 */
export function primaryChoices(contact: Contact | undefined, rows: AddressRow[], chosen: Record<string, number>) {
  return PRIMARIES.map(({ field, channels, currentOf }) => {
    const filled = rows.filter((row) => channels.includes(row.channel) && normalize(row));
    const current = contact && currentOf(contact)?.address;
    const row =
      filled.find(({ key }) => key === chosen[field]) ?? filled.find(({ stored }) => stored === current) ?? filled[0];
    const keys = new Map(filled.map((one) => [normalize(one), one.key]));
    return { field, keys, value: row && keys.size > 1 ? normalize(row) : null };
  });
}

function validate(row: AddressRow): string | null {
  const address = normalize(row);
  if (!address || address === row.stored) return null;
  if (row.channel === "email" && !/^[^\s@,;<>]+@[^\s@]+\.[^\s@,;<>]+$/.test(address)) return t("contacts.invalidEmail");
  return PHONE_CHANNELS.includes(row.channel) && !/^\+\d{6,15}$/.test(address) ? t("contacts.invalidPhone") : null;
}

export function AddressFields({ rows, onChange }: { rows: AddressRow[]; onChange: (rows: AddressRow[]) => void }) {
  const add = (channel: string) =>
    onChange([...rows, { key: (rows.at(-1)?.key ?? 0) + 1, channel, address: "", hasFocus: true }]);
  return (
    <div className={styles.field}>
      <div className={styles.columns}>
        {rows.map((row, index) => {
          const set = (address: string) => onChange(rows.with(index, { ...row, address }));
          const isPhone = PHONE_CHANNELS.includes(row.channel);
          return (
            <TextField
              key={row.key}
              label={label(row.channel)}
              value={row.address}
              onChange={set}
              validate={() => validate(row)}
              autoFocus={row.hasFocus}
              autoComplete="off"
              inputMode={isPhone ? "tel" : "email"}
              placeholder={isPhone ? t("contacts.phoneExample") : undefined}
              action={
                row.address && (
                  <IconButton
                    icon={X}
                    size="sm"
                    excludeFromTabOrder
                    label={t("ui.remove", { name: row.address })}
                    onPress={() => set("")}
                  />
                )
              }
            />
          );
        })}
      </div>
      <MenuTrigger>
        <Button variant="ghost" size="sm" icon={Plus} className={styles.start}>
          {t("contacts.addAddress")}
        </Button>
        <Menu placement="bottom start">
          {["email", "sms", "whatsapp"].map((channel) => (
            <MenuItem key={channel} id={channel} onAction={() => add(channel)}>
              {label(channel)}
            </MenuItem>
          ))}
        </Menu>
      </MenuTrigger>
    </div>
  );
}
