import { GeneratedFields, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { DeliveryBadge, DeliveryCard } from "./Delivery";

const FIRST = ["broker", "servers", "topic", "types", "authentication", "username", "secret", "paused"];

export function StreamsPage() {
  return (
    <ResourcePage
      kind="stream"
      newLabel={t("resources.stream.new")}
      initial={{ broker: "kafka" }}
      stayOnCreate
      columns={[
        { label: t("schema.topic"), cell: ({ resource }) => resource.topic, isSecondary: true },
        {
          label: t("resources.status"),
          cell: ({ name }) => <DeliveryBadge source="streams" name={name} />,
          isCompact: true,
        },
      ]}
      aside={({ saved }) => saved && <DeliveryCard source="streams" name={saved.name} />}
      deleteEffect={() => t("resources.stream.delete")}
    >
      {(editor) => <GeneratedFields {...editor} schema="EventStream" first={FIRST} />}
    </ResourcePage>
  );
}
