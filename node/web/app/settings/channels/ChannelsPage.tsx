import { getSession } from "@/data";
import {
  Advanced,
  CopyField,
  type EditorProps,
  type Resource,
  ResourcePage,
  SchemaForm,
  SecretField,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { Banner, Card, channelLabel, humanize, LinkButton } from "@/ui";
import { DeliveryCard } from "../delivery/Delivery";
import { pathOf } from "../email/queries";
import { AccountPage } from "../messaging/AccountPage";
import { ConnectPage } from "../messaging/ConnectPage";
import { missingSecrets } from "../templates";
import { ChannelGallery } from "./ChannelGallery";
import { PushFields } from "./PushFields";

const inboundUrl = () => `${location.origin}/v1/channels/${getSession().tenant}`;

function initialValue(search: URLSearchParams): Resource<"channel"> {
  return search.get("template") === "push" ? { channel: "push", push: { title: "" } } : { channel: "" };
}

function Fields({ form, name, nameField, saved }: EditorProps<"channel">) {
  const { channel, http } = form.value;
  const secrets = form.at("http").at("secrets");
  const isMapped = http && saved?.resource.http;
  const mailboxLink = (
    <LinkButton size="sm" href={pathOf(name)}>
      {t("resources.channel.openMailbox")}
    </LinkButton>
  );
  return (
    <>
      {saved?.resource.email && (
        <Banner tone="info" action={mailboxLink}>
          {t("resources.channel.mailbox")}
        </Banner>
      )}
      <Card title={isMapped ? channelLabel(channel) : undefined} description={t("resources.channel.credentials")}>
        {nameField}
        {isMapped ? (
          Object.keys(http.secrets ?? {}).map((alias) => (
            <SecretField
              key={alias}
              label={humanize(alias)}
              {...secrets.field(alias)}
              onChange={(secret = "") => secrets.patch({ [alias]: secret })}
            />
          ))
        ) : (
          <SchemaForm schema="ChannelAccount" form={form} />
        )}
        {http && name && (
          <CopyField
            label={t("resources.webhookUrl")}
            description={t("resources.channel.urlHint")}
            value={`${inboundUrl()}/${encodeURIComponent(name)}`}
          />
        )}
      </Card>
      {isMapped && (
        <Advanced isLazy={form.errors.length === secrets.errors.length}>
          <SchemaForm schema="ChannelAccount" form={form} />
        </Advanced>
      )}
    </>
  );
}

/** The gallery, `connect/SERVICE`, `accounts/NAME`, and the generated form for any channel account. */
export function ChannelsPage() {
  const [section, ...rest] = usePageLocation().segments;
  const name = rest.join("/");
  if (section === "connect") return <ConnectPage key={name} id={name} />;
  if (section === "accounts") return <AccountPage key={name} name={name} />;
  return (
    <ResourcePage
      kind="channel"
      newLabel={t("resources.channel.new")}
      list={<ChannelGallery />}
      initial={initialValue}
      stayOnCreate
      validate={({ http }) => missingSecrets("/http/secrets", http?.secrets)}
      aside={({ saved }) => saved && <DeliveryCard source="channels" name={saved.name} />}
      deleteEffect={() => t("resources.channel.delete")}
    >
      {(editor) => (editor.form.value.push ? <PushFields {...editor} /> : <Fields {...editor} />)}
    </ResourcePage>
  );
}
