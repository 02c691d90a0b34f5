import { useNames } from "@/data";
import { type Column, Excerpt } from "@/forms";
import { t } from "@/i18n";

function QueueNames({ queues = [] }: { queues?: string[] }) {
  const { queueName } = useNames();
  return <Excerpt>{queues.map(queueName).join(", ") || t("resources.allQueues")}</Excerpt>;
}

export const queuesColumn = (): Column<{ resource: { queues?: string[] } }> => ({
  label: t("resources.availableIn"),
  cell: ({ resource }) => <QueueNames queues={resource.queues} />,
  isSecondary: true,
});

export const descriptionColumn = (): Column<{ resource: { description?: string } }> => ({
  label: t("schema.description"),
  cell: ({ resource }) => <Excerpt>{resource.description}</Excerpt>,
});
