import { Bell, Code } from "lucide-react";
import {
  siInstagram,
  siKakaotalk,
  siLine,
  siMessenger,
  siTelegram,
  siViber,
  siWechat,
  siWhatsapp,
  siX,
  siXmpp,
} from "simple-icons";
import { displayName, labelOf, useDirectory } from "@/data";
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
} from "@/forms";
import { t } from "@/i18n";
import { Badge, ChannelIcon, channelLabel } from "@/ui";
import { DeliveryBadge } from "../delivery/Delivery";
import { pathOf } from "../email/queries";
import { HealthBadge } from "../messaging/Health";
import { serviceText } from "../messaging/labels";
import { accountPath, useAccounts, useServices } from "../messaging/queries";
import { LineBadge } from "../phone/Health";
import styles from "./ChannelGallery.module.css";

const BUILT_IN = [
  ["web_chat", "/settings/widgets/new"],
  ["email", "/settings/email/connect"],
  ["voice", "/settings/phone-lines/new"],
] as const;

/** Their slugs are the names of the channels. Simple Icons has no logo of Slack or Twilio. */
const LOGOS = [siInstagram, siKakaotalk, siLine, siMessenger, siTelegram, siViber, siWechat, siWhatsapp, siX, siXmpp];

function Logo({ channel }: { channel: string }) {
  const logo = LOGOS.find(({ slug }) => slug === channel);
  return (
    <span className={styles.logo} data-channel={channel} style={logo && { background: `#${logo.hex}` }}>
      {logo ? (
        <svg
          aria-hidden="true"
          viewBox="0 0 24 24"
          width={20}
          height={20}
          fill={logo === siKakaotalk ? "#000" : "#fff"}
        >
          <path d={logo.path} />
        </svg>
      ) : (
        <ChannelIcon channel={channel} size={20} />
      )}
    </span>
  );
}

/** The workspace's channels with their health, and the channels that it can add. */
export function ChannelGallery() {
  const { base, title } = usePageLocation();
  const canWrite = useCanWrite("channel");
  const accounts = useResourceList("channel");
  useDirectory();
  const services = useServices();
  const messaging = useAccounts();
  const widgets = useResourceList("widget").data ?? [];
  const lines = useResourceList("voice_line").data ?? [];
  const status = <Badge>{t("resources.channel.configured")}</Badge>;
  const rows = [
    ...widgets.map((widget) => ({
      name: labelOf("widget", widget),
      channel: "web_chat",
      href: editPath("/settings/widgets", widget.name),
      status,
    })),
    ...(accounts.data ?? []).map(({ name, display_name, resource: { channel, email, driver } }) => {
      const label = displayName("channel", name);
      const account = messaging.data?.find((one) => one.name === name);
      const isService = services.data?.some(({ id }) => id === driver?.name);
      return {
        name: display_name ?? email?.address ?? (account?.profile?.name ? `${account.profile.name} (${label})` : label),
        channel,
        href: email ? pathOf(name) : isService ? accountPath(name) : editPath(base, name),
        status: isService ? (
          account && <HealthBadge account={account} />
        ) : (
          <DeliveryBadge source="channels" name={name} />
        ),
      };
    }),
    ...lines.map(({ name, display_name }) => ({
      name: labelOf("voice_line", { name, display_name }),
      channel: "voice",
      href: editPath("/settings/phone-lines", name),
      status: <LineBadge name={name} />,
    })),
  ];
  const tiles = [
    ...BUILT_IN.map(([channel, href]) => ({
      href,
      icon: <Logo channel={channel} />,
      title: channelLabel(channel),
      description: t(`resources.gallery.${channel}`),
    })),
    ...(services.data ?? []).map((service) => ({
      href: `${base}/connect/${service.id}`,
      icon: <Logo channel={service.channel} />,
      title: service.title,
      description: serviceText(service, "about") ?? "",
    })),
    {
      href: `${base}/new?template=push&name=push`,
      icon: <Bell />,
      title: t("schema.push"),
      description: t("resources.gallery.push"),
    },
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
            empty={t("settings.noneHint.channel")}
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
      {canWrite && <Loaded query={services}>{() => <Tiles title={t("resources.channel.add")} items={tiles} />}</Loaded>}
    </SettingsPage>
  );
}
