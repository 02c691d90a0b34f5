import { getSession } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { Banner, Card, channelLabel, humanize, LinkButton } from "@/ui";
import { DeliveryCard } from "../delivery/Delivery";
import { pathOf } from "../email/queries";
import {
  Advanced,
  CopyField,
  type EditorProps,
  type Resource,
  ResourcePage,
  SchemaForm,
  SecretField,
  usePageLocation,
} from "../kit";
import { channelTemplate, missingSecrets } from "../templates";
import { ChannelGallery } from "./ChannelGallery";

const inboundUrl = () => `${location.origin}/v1/channels/${getSession().tenant}`;

function initialValue(search: URLSearchParams): Resource<"channel"> {
  const name = search.get("template") ?? "";
  if (name === "push") return { channel: "push", push: { title: "", contact: "", key: "" } };
  return channelTemplate(name, inboundUrl()) ?? { channel: "" };
}

function secretLabel(channel: string, alias: string): string {
  const key = [`resources.alias.${channel}.${alias}`, `resources.alias.${alias}`].find(isMessageKey);
  return key ? t(key) : humanize(alias);
}

function Fields({ form, name, nameField, saved }: EditorProps<"channel">) {
  const { channel, http } = form.value;
  const secrets = form.at("http").at("secrets");
  const { search } = usePageLocation();
  const isMapped = http && (saved ? saved.resource.http : search.size > 0);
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
              label={secretLabel(channel, alias)}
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

export function ChannelsPage() {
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
      {(editor) => <Fields {...editor} />}
    </ResourcePage>
  );
}
