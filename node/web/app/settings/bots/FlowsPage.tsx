import { BookOpen, Moon, Package, Smile, Target } from "lucide-react";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { Excerpt, GeneratedFields, ResourcePage, Tiles, useCanWrite, usePageLocation, useResourceList } from "../kit";
import { flowTemplate, missingSecrets } from "../templates";
import { TestChat } from "./TestChat";

const TEMPLATES = [
  ["answers", BookOpen],
  ["opening-hours", Moon],
  ["order-status", Package],
  ["lead", Target],
  ["satisfaction", Smile],
] as const;

export function FlowsPage() {
  const { base } = usePageLocation();
  const canWrite = useCanWrite("flow");
  const canTest = useCan("settings:write");
  const bots = useResourceList("bot").data ?? [];
  const botsUsing = (flow: string) => bots.flatMap(({ name, resource }) => (resource.flow === flow ? name : []));
  const tiles = TEMPLATES.map(([name, Icon]) => ({
    href: `${base}/new?template=${name}&name=${name}`,
    icon: <Icon />,
    title: t(`resources.template.${name}`),
    description: t(`resources.template.${name}.hint`),
  }));
  return (
    <ResourcePage
      kind="flow"
      newLabel={t("resources.flow.new")}
      initial={(search) => flowTemplate(search.get("template") ?? "") ?? { steps: [{}] }}
      stayOnCreate
      validate={({ secrets }) => missingSecrets("/secrets", secrets)}
      columns={[
        { label: t("schema.steps"), cell: ({ resource }) => resource.steps.length },
        {
          label: t("resources.flow.usedBy"),
          cell: ({ name }) => <Excerpt>{botsUsing(name).join(", ") || t("resources.flow.unused")}</Excerpt>,
        },
      ]}
      below={canWrite && <Tiles title={t("resources.flow.templates")} items={tiles} />}
      aside={({ form }) => canTest && <TestChat flow={form.value} />}
      deleteEffect={() => t("resources.flow.delete")}
    >
      {(editor) => <GeneratedFields {...editor} schema="Flow" first={["steps"]} />}
    </ResourcePage>
  );
}
