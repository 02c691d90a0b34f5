import { Plus, Trash2 } from "lucide-react";
import { api, unwrap } from "@/data";
import {
  Actions,
  Advanced,
  CopyField,
  FieldRow,
  inWorkspace,
  ListField,
  Loaded,
  NumberField,
  refreshSettings,
  type Scope,
  SettingsForm,
  SettingsPage,
  useAction,
  useConfirm,
  useForm,
} from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, Card, Checkbox, IconButton, Radio, RadioGroup, TextField } from "@/ui";
import { RoleField, useDefaultRole } from "../people/access";
import { AuditHistory } from "../privacy/AuditHistory";
import { SamlFields, SamlWarning } from "./SamlFields";
import styles from "./Security.module.css";
import { type Draft, LOGIN, type Sso, saveSso, useSso } from "./sso";

const ACTIONS = ["put_login", "remove_login"];
const EMPTY: Draft = { issuer: "", client_id: "" };

function GroupRoles({ form }: { form: Scope<Draft> }) {
  const roles = form.value.roles ?? [];
  const role = useDefaultRole();
  return (
    <Card title={t("security.groupRoles")} description={t("security.groupRoles.hint")}>
      {[...roles.keys()].map((index) => (
        <div key={index} className={styles.mapping}>
          <TextField label={t("security.group")} isRequired {...form.at("roles").at(index).text("group")} />
          <RoleField exclude="owner" {...form.at("roles").at(index).field("role")} />
          <IconButton
            icon={Trash2}
            label={t("common.remove")}
            onPress={() => form.patch({ roles: roles.toSpliced(index, 1) })}
          />
        </div>
      ))}
      <Actions>
        <Button icon={Plus} onPress={() => form.patch({ roles: [...roles, { group: "", role }] })}>
          {t("security.group.add")}
        </Button>
      </Actions>
      <RoleField
        label={t("security.defaultRole")}
        description={t("security.defaultRole.hint")}
        exclude="owner"
        {...form.field("default_role")}
      />
    </Card>
  );
}

function OidcFields({ form, sso }: { form: Scope<Draft>; sso: Sso }) {
  return (
    <>
      <CopyField label={t("security.redirect")} description={t("security.redirect.hint")} value={sso.redirect_uri} />
      <TextField
        label={t("security.issuer")}
        type="url"
        placeholder="https://accounts.google.com"
        isRequired
        {...form.text("issuer")}
      />
      <FieldRow>
        <TextField label={t("security.clientId")} autoComplete="off" isRequired {...form.text("client_id")} />
        <TextField
          label={t("security.clientSecret")}
          type="password"
          autoComplete="new-password"
          placeholder={sso.has_client_secret ? t("security.clientSecret.stored") : undefined}
          {...form.text("client_secret")}
        />
      </FieldRow>
    </>
  );
}

function SsoForm({ sso }: { sso: Sso }) {
  const [dialog, ask] = useConfirm();
  const { login } = sso;
  const form = useForm<Draft>({
    saved: login ?? EMPTY,
    canEdit: true,
    async save({ removesSecret, ...body }) {
      const effects = [
        body.required && !login?.required && t("security.required.effect"),
        login && body.issuer !== login.issuer && t("security.issuer.effect"),
      ].filter(Boolean);
      const question = { title: t("security.confirm"), body: effects.join(" "), confirmLabel: t("common.confirm") };
      if (effects.length && !(await ask(question))) return false;
      await saveSso({ ...body, issuer: body.issuer ?? "" }, removesSecret ? "client_secret" : undefined);
      return refreshSettings();
    },
  });
  const { saml } = form.value;
  function chooseProtocol(isSaml: boolean) {
    const blank: Draft = isSaml ? { issuer: "", client_id: sso.saml.entity_id, saml: {} } : EMPTY;
    const next = login && Boolean(login.saml) === isSaml ? login : blank;
    form.patch({ issuer: next.issuer, client_id: next.client_id, client_secret: next.client_secret, saml: next.saml });
  }
  return (
    <SettingsForm form={form}>
      <SamlWarning status={sso.saml} />
      <Card
        title={t("security.provider")}
        description={t("security.provider.hint")}
        action={<Badge tone={login && "success"}>{login ? t("security.on") : t("security.off")}</Badge>}
      >
        <RadioGroup
          orientation="horizontal"
          label={t("security.protocol")}
          value={saml ? "saml" : "oidc"}
          onChange={(protocol) => chooseProtocol(protocol === "saml")}
        >
          <Radio value="oidc">OpenID Connect</Radio>
          <Radio value="saml">SAML 2.0</Radio>
        </RadioGroup>
        {saml ? <SamlFields form={form} status={sso.saml} /> : <OidcFields form={form} sso={sso} />}
        {login && (
          <CopyField
            label={t("security.signInUrl")}
            description={t("security.signInUrl.hint")}
            value={sso.sign_in_url}
          />
        )}
      </Card>
      <Card title={t("security.policy")}>
        <Checkbox description={t("security.required.hint")} {...form.flag("required")}>
          {t("security.required")}
        </Checkbox>
        <NumberField
          label={t("security.sessionHours")}
          placeholder="10"
          min={1}
          max={168}
          {...form.field("session_hours")}
        />
        <ListField label={t("security.groups")} description={t("security.groups.hint")} {...form.field("agents")} />
      </Card>
      <GroupRoles form={form} />
      <Advanced>
        <TextField
          label={t("security.agentClaim")}
          description={t("security.agentClaim.hint")}
          placeholder="email"
          {...form.text("agent_claim")}
        />
        <TextField
          label={t("security.externalClaim")}
          description={t("security.externalClaim.hint")}
          {...form.text("external_id_claim")}
        />
        <TextField label={t("security.groupsClaim")} placeholder="groups" {...form.text("groups_claim")} />
        {saml && (
          <TextField
            label={t("security.saml.separator")}
            description={t("security.saml.separator.hint")}
            {...form.at("saml").text("groups_separator")}
          />
        )}
        {!saml && sso.has_client_secret && (
          <Checkbox {...form.flag("removesSecret")}>{t("security.clientSecret.remove")}</Checkbox>
        )}
      </Advanced>
      {dialog}
    </SettingsForm>
  );
}

export function AuthenticationPage() {
  const query = useSso();
  const [dialog, run] = useAction();
  const question = {
    title: t("security.turnOff.title"),
    body: t("security.turnOff.body"),
    confirmLabel: t("security.turnOff"),
  };
  const turnOff = () => run(() => unwrap(api.DELETE(LOGIN, inWorkspace())), { question, done: t("settings.saved") });
  return (
    <SettingsPage
      actions={
        <>
          <AuditHistory filter={({ action }) => ACTIONS.includes(action)} />
          {query.data?.configured && <Button onPress={turnOff}>{question.confirmLabel}</Button>}
        </>
      }
    >
      <Loaded query={query}>{(sso) => <SsoForm sso={sso} />}</Loaded>
      {dialog}
    </SettingsPage>
  );
}
