import { Bell, Code } from "lucide-react";
import { t } from "@/i18n";
import { Badge, ChannelIcon, channelLabel } from "@/ui";
import { DeliveryBadge } from "../delivery/Delivery";
import { pathOf } from "../email/queries";
import {
  Actions,
  editPath,
  ItemTable,
  Loaded,
  SettingsPage,
  Tiles,
  useCanWrite,
  usePageLocation,
  useResourceList,
} from "../kit";

const BUILT_IN = [
  ["web_chat", "/settings/widgets/new"],
  ["email", "/settings/email/connect"],
  ["voice", "/settings/phone-lines/new"],
] as const;
const PROVIDERS = ["whatsapp", "line", "messenger", "telegram", "slack", "sms"] as const;

/** The workspace's channels with their health, and the channels that it can add. */
export function ChannelGallery() {
  const { base, title } = usePageLocation();
  const canWrite = useCanWrite("channel");
  const accounts = useResourceList("channel");
  const widgets = useResourceList("widget").data ?? [];
  const lines = useResourceList("voice_line").data ?? [];
  const status = <Badge>{t("resources.channel.configured")}</Badge>;
  const rows = [
    ...widgets.map(({ name }) => ({ name, channel: "web_chat", href: editPath("/settings/widgets", name), status })),
    ...(accounts.data ?? []).map(({ name, resource: { channel, email } }) => ({
      name: email?.address ?? name,
      channel,
      href: email ? pathOf(name) : editPath(base, name),
      status: <DeliveryBadge source="channels" name={name} />,
    })),
    ...lines.map(({ name }) => ({ name, channel: "voice", href: editPath("/settings/phone-lines", name), status })),
  ];
  const templatePath = (name: string) => `${base}/new?template=${name}&name=${name}`;
  const tiles = [
    ...[...BUILT_IN, ...PROVIDERS.map((name) => [name, templatePath(name)] as const)].map(([channel, href]) => ({
      href,
      icon: <ChannelIcon channel={channel} />,
      title: channelLabel(channel),
      description: t(`resources.gallery.${channel}`),
    })),
    { href: templatePath("push"), icon: <Bell />, title: t("schema.push"), description: t("resources.gallery.push") },
    {
      href: `${base}/new`,
      icon: <Code />,
      title: t("resources.gallery.custom"),
      description: t("resources.gallery.custom.hint"),
    },
  ];
  return (
    <SettingsPage>
      <Loaded query={accounts}>
        {() => (
          <ItemTable
            label={title}
            items={rows}
            rowKey={({ href }) => href}
            href={({ href }) => href}
            searchText={({ name, channel }) => `${name} ${channelLabel(channel)}`}
            columns={[
              { label: t("common.name"), cell: ({ name }) => name },
              {
                label: t("schema.channel"),
                cell: ({ channel }) => (
                  <Actions>
                    <ChannelIcon channel={channel} />
                    {channelLabel(channel)}
                  </Actions>
                ),
                isSecondary: true,
              },
              { label: t("resources.status"), cell: ({ status }) => status, isCompact: true },
            ]}
          />
        )}
      </Loaded>
      {canWrite && <Tiles title={t("resources.channel.add")} items={tiles} />}
    </SettingsPage>
  );
}
