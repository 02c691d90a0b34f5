import { Inbox } from "lucide-react";
import {
  Avatar,
  Badge,
  Banner,
  Button,
  Card,
  ChannelIcon,
  channelLabel,
  EmptyState,
  ErrorState,
  Kbd,
  PRIORITIES,
  PriorityIcon,
  Progress,
  Properties,
  Property,
  RelativeTime,
  Section,
  SkeletonRows,
  StatusBadge,
  Tab,
  TabList,
  Table,
  TabPanel,
  Tabs,
  toast,
} from "@/ui";
import styles from "./GalleryPage.module.css";

const TONES = ["neutral", "accent", "note", "success", "warning", "danger", "info"] as const;
const SURFACES = [
  "--bg-app",
  "--bg",
  "--bg-subtle",
  "--bg-raised",
  "--bg-muted",
  "--bg-hover",
  "--bg-active",
  "--bg-selected",
];

export function Foundations() {
  return (
    <Card title="Tokens" description="Amber always means that the customer cannot see it.">
      <div className={styles.row}>
        {SURFACES.map((name) => (
          <code key={name} className={styles.swatch} style={{ background: `var(${name})` }}>
            {name}
          </code>
        ))}
      </div>
      <div className={styles.row}>
        {TONES.map((tone) => (
          <Badge key={tone} tone={tone}>
            {tone}
          </Badge>
        ))}
      </div>
      <div>
        {["xl", "lg", "md", "sm", "xs"].map((size) => (
          <p key={size} style={{ fontSize: `var(--text-${size})` }}>{`--text-${size} Conversation 会話`}</p>
        ))}
      </div>
    </Card>
  );
}

export function Labels() {
  return (
    <Card title="People and states">
      <div className={styles.row}>
        <Avatar name="Nora Lind" size="xl" />
        <Avatar name="Ken Sato" size="lg" presence="available" />
        <Avatar name="Paula Marsh" channel="email" />
        <Avatar name="田中 花子" presence="away" />
        <Avatar name="Helper" kind="bot" />
        <Avatar name="Acme" kind="company" />
        <Avatar />
        <Avatar name="Mia Berg" size="sm" presence="offline" />
        <Avatar name="Sue Okafor" size="xs" />
      </div>
      <div className={styles.row}>
        {(["open", "pending", "snoozed", "resolved"] as const).map((status) => (
          <StatusBadge key={status} status={status} />
        ))}
      </div>
      <div className={styles.row}>
        {["web_chat", "email", "voice", "whatsapp", "sms"].map((channel) => (
          <Badge key={channel}>
            <ChannelIcon channel={channel} size={12} />
            {channelLabel(channel)}
          </Badge>
        ))}
      </div>
      <div className={styles.row}>
        {PRIORITIES.map((priority) => (
          <PriorityIcon key={priority} priority={priority} />
        ))}
        <Kbd shortcut="mod+k" />
        <Kbd shortcut="g i" />
      </div>
    </Card>
  );
}

export function Content() {
  return (
    <Card title="Content">
      <Tabs>
        <TabList aria-label="Examples">
          <Tab id="table">Table</Tab>
          <Tab id="section">Section</Tab>
        </TabList>
        <TabPanel id="table">
          <Table label="Contacts">
            <thead>
              <tr>
                <th>Name</th>
                <th>Last seen</th>
              </tr>
            </thead>
            <tbody>
              {["Nora Lind", "Paula Marsh"].map((name, index) => (
                <tr key={name}>
                  <td>{name}</td>
                  <td>
                    <RelativeTime at={Date.now() - index * 8_000_000} />
                  </td>
                </tr>
              ))}
            </tbody>
          </Table>
        </TabPanel>
        <TabPanel id="section">
          <Section title="Details" collapsible>
            <Properties>
              <Property label="Assignee">Mia Berg</Property>
              <Property label="Team">Customer care</Property>
            </Properties>
          </Section>
        </TabPanel>
      </Tabs>
    </Card>
  );
}

export function Feedback() {
  return (
    <Card title="Feedback">
      <Banner>Ken is replying to this conversation.</Banner>
      <Banner tone="note">Only your team can see notes.</Banner>
      <Banner tone="danger" title="Not delivered" action={<Button size="sm">Resend</Button>}>
        The mailbox is full.
      </Banner>
      <Progress label="Importing contacts" value={64} />
      <SkeletonRows count={2} />
      <EmptyState
        icon={Inbox}
        title="You’re all caught up"
        description="Three conversations are waiting for an assignee."
        action={<Button>View unassigned</Button>}
      />
      <ErrorState compact onRetry={() => toast.error("Still unavailable")} />
    </Card>
  );
}
