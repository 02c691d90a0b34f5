import type { Schemas } from "@kaiwa/sdk";
import { getCountries, getCountryCallingCode } from "libphonenumber-js/min";
import { useState } from "react";
import { ChoiceField, FieldRow, ListField, NumberField, type Scope, SecretField } from "@/forms";
import { locale, t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { dialable } from "../bots/ivr/routes";
import type { LineProps } from "./queries";

type Trunk = Schemas["SipTrunk"];
export const NEW_TRUNK: Trunk = { address: "", carrier: "", carrier_networks: [], bridges: 2 };

const trunkOf = (form: LineProps["form"]) => form.at("trunk") as Scope<Trunk>;
const regions = new Intl.DisplayNames(locale, { type: "region" });
const COUNTRIES = getCountries()
  .map((id) => ({ id, label: `${regions.of(id)} (+${getCountryCallingCode(id)})` }))
  .sort((a, b) => a.label.localeCompare(b.label, locale));

export function NumberFields({ form }: LineProps) {
  const trunk = trunkOf(form);
  return (
    <FieldRow>
      <ChoiceField
        label={t("schema.country")}
        description={t("phoneLines.country.hint")}
        items={COUNTRIES}
        {...form.field("country")}
      />
      {form.value.trunk && (
        <TextField
          type="tel"
          label={t("phoneLines.number")}
          description={t("phoneLines.number.hint")}
          {...trunk.text("number")}
          onChange={(text) => trunk.at("number").set(dialable(text) || undefined)}
        />
      )}
    </FieldRow>
  );
}

function AuthenticationFields({ trunk }: { trunk: Scope<Trunk> }) {
  const { username, register } = trunk.value;
  const method = register ? "register" : username == null ? "address" : "password";
  return (
    <>
      <Select
        label={t("phoneLines.auth")}
        items={(["address", "password", "register"] as const).map((id) => ({ id, label: t(`phoneLines.auth.${id}`) }))}
        isDisabled={!trunk.canEdit}
        value={method}
        onChange={(id) =>
          trunk.patch({ register: id === "register", username: id === "address" ? undefined : (username ?? "") })
        }
      />
      <FieldRow>
        {method !== "address" && (
          <TextField
            label={t("phoneLines.username")}
            description={t("phoneLines.username.hint")}
            autoComplete="off"
            isRequired
            {...trunk.text("username")}
            onChange={trunk.at("username").set}
          />
        )}
        <TextField
          label={t("phoneLines.domain")}
          placeholder={register ? undefined : t("common.optional")}
          isRequired={register}
          {...trunk.text("domain")}
        />
      </FieldRow>
    </>
  );
}

export function CarrierFields({ form }: LineProps) {
  const trunk = trunkOf(form);
  const [removed, setRemoved] = useState(NEW_TRUNK);
  function setManual(isManual: boolean) {
    if (isManual) setRemoved(trunk.value);
    form.at("trunk").set(isManual ? undefined : removed);
  }
  return (
    <>
      {form.value.trunk && (
        <>
          <FieldRow>
            <TextField
              label={t("phoneLines.server")}
              description={t("phoneLines.server.hint")}
              isRequired
              {...trunk.text("carrier")}
            />
            <Select
              label={t("phoneLines.transport")}
              items={(["udp", "tcp", "tls"] as const).map((id) => ({ id, label: id.toUpperCase() }))}
              {...trunk.field("transport")}
              value={trunk.value.transport ?? "udp"}
            />
          </FieldRow>
          <ListField
            label={t("phoneLines.networks")}
            description={t("phoneLines.networks.hint")}
            {...trunk.field("carrier_networks")}
          />
          {trunk.value.transport === "tls" && (
            <TextField
              label={t("phoneLines.certificateName")}
              description={t("phoneLines.certificateName.hint")}
              placeholder={t("common.optional")}
              {...trunk.text("certificate_name")}
            />
          )}
          <AuthenticationFields trunk={trunk} />
          <Checkbox
            description={trunk.value.srtp && trunk.value.transport !== "tls" && t("phoneLines.srtp.hint")}
            {...trunk.flag("srtp")}
          >
            {t("phoneLines.srtp")}
          </Checkbox>
          <Checkbox {...trunk.flag("check_carrier", true)}>{t("phoneLines.checkCarrier")}</Checkbox>
        </>
      )}
      <Checkbox
        description={t("phoneLines.manual.hint")}
        isDisabled={!form.canEdit}
        isSelected={!form.value.trunk}
        onChange={setManual}
      >
        {t("phoneLines.manual")}
      </Checkbox>
    </>
  );
}

const bridgeUrlAt = (address = "") => address && `http://${address.split(":")[0]}:7600`;

export function MachineFields({ form }: LineProps) {
  const trunk = trunkOf(form);
  const { address = "" } = form.value.trunk ?? {};
  function setAddress(next: string) {
    if ((form.value.bridge_url ?? "") === bridgeUrlAt(address)) form.patch({ bridge_url: bridgeUrlAt(next) });
    trunk.patch({ address: next });
  }
  return (
    <>
      {form.value.trunk && (
        <FieldRow>
          <TextField
            label={t("phoneLines.address")}
            description={t("phoneLines.address.hint")}
            isRequired
            {...trunk.text("address")}
            onChange={setAddress}
            onBlur={() => /^[\d.]+$/.test(address) && setAddress(`${address}:5060`)}
          />
          <TextField
            label={t("phoneLines.publicAddress")}
            description={t("phoneLines.publicAddress.hint")}
            placeholder={t("common.optional")}
            {...trunk.text("public_address")}
          />
        </FieldRow>
      )}
      <TextField
        label={t("schema.bridge_url")}
        description={t("schema.bridge_url.hint")}
        isRequired
        {...form.text("bridge_url")}
      />
      {form.value.trunk && (
        <NumberField
          label={t("phoneLines.bridges")}
          description={t("phoneLines.bridges.hint")}
          placeholder="1"
          min={1}
          max={8}
          {...trunk.field("bridges")}
        />
      )}
      <SecretField
        label={t("phoneLines.secret")}
        description={t("phoneLines.secret.hint")}
        generate
        {...form.field("secret")}
      />
    </>
  );
}
