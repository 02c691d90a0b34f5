import { useState } from "react";
import { ApiError, errorMessage, useAdministrators } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Banner, Properties, Property, Radio, RadioGroup } from "@/ui";
import { withUndo } from "./actions";
import { ContactPicker } from "./ContactPicker";
import { allAddresses, contactDetail, contactName, fieldLabel, fieldText, isExternalId } from "./display";
import styles from "./Forms.module.css";
import { type Contact, setMerged } from "./queries";

/** Ranks how well a contact's identity is established. The better one is the primary by default. */
const trust = ({ customer, addresses }: Contact) =>
  Number(isExternalId(customer)) + (addresses.some(({ verification }) => verification.verified) ? 2 : 0);

export function MergeDialog({
  contact: current,
  suggestion,
  onClose,
}: {
  contact: Contact;
  suggestion?: Contact;
  onClose: () => void;
}) {
  const [contact] = useState(current);
  const [other, setOther] = useState(suggestion);
  const [chosen, setChosen] = useState<string>();
  const names = useAdministrators();
  const pair = other ? [contact, other] : [];
  const rank = (one: Contact) => (one.customer === chosen ? Infinity : trust(one));
  const [primary, secondary] = pair.toSorted((a, b) => rank(b) - rank(a));
  const isUnconfirmed = pair.some(
    (one) => trust(one) === 0 || allAddresses(one).some(({ verification }) => !verification.verified),
  );

  async function merge() {
    if (primary && secondary)
      await withUndo(t("contacts.merge.done"), (isDone) => setMerged(primary.customer, secondary.customer, isDone));
  }

  return (
    <FormDialog
      title={t("contacts.merge.title")}
      description={t("contacts.merge.description", { name: contactName(contact) })}
      submitLabel={t("contacts.merge.submit")}
      isDisabled={!other}
      onSubmit={merge}
      describeError={(error) =>
        error instanceof ApiError && error.code === "forbidden"
          ? t("contacts.merge.refused", { names })
          : errorMessage(error)
      }
      onClose={onClose}
    >
      <ContactPicker
        label={t("contacts.merge.with")}
        value={other}
        onChange={setOther}
        exclude={[contact.customer]}
        autoFocus={!suggestion}
      />
      {primary && secondary && (
        <>
          <RadioGroup label={t("contacts.merge.primary")} value={primary.customer} onChange={setChosen}>
            {pair.map((one) => (
              <Radio key={one.customer} value={one.customer}>
                <span>
                  {contactName(one)} <span className={styles.muted}>{contactDetail(one)}</span>
                </span>
              </Radio>
            ))}
          </RadioGroup>
          <Preview primary={primary} secondary={secondary} />
          {isUnconfirmed && <Banner tone="warning">{t("contacts.merge.unverified")}</Banner>}
        </>
      )}
    </FormDialog>
  );
}

/** The merged profile. As on the server, a stored value wins over a derived one, and then the primary contact's. */
function Preview({ primary, secondary }: { primary: Contact; secondary: Contact }) {
  const names = new Set(["name", "company_id", ...Object.keys(primary.fields), ...Object.keys(secondary.fields)]);
  const shown = (contact: Contact, name: string) =>
    name === "name" ? contact.name : name === "company_id" ? contact.company?.name : fieldText(contact.fields[name]);
  const merged = {
    ...primary,
    addresses: [...primary.addresses, ...secondary.addresses],
    provided: { ...secondary.provided, ...primary.provided },
  };
  const addresses = [...new Set(allAddresses(merged).map(({ address }) => address))];
  return (
    <section aria-label={t("contacts.merge.preview")} className={styles.preview}>
      <h3 className={styles.label}>{t("contacts.merge.preview")}</h3>
      <Properties>
        {[...names].map((name) => {
          const order =
            name in secondary.fields && !(name in primary.fields) ? [secondary, primary] : [primary, secondary];
          const [kept, hidden] = new Set(order.map((contact) => shown(contact, name)).filter(Boolean));
          return (
            kept && (
              <Property key={name} label={fieldLabel(name === "company_id" ? "company" : name)}>
                {kept} {hidden && <del className={styles.muted}>{hidden}</del>}
              </Property>
            )
          );
        })}
        {addresses.length > 0 && <Property label={t("contacts.addresses")}>{addresses.join(", ")}</Property>}
      </Properties>
    </section>
  );
}
