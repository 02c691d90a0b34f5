import { Excerpt, GeneratedFields, ResourcePage } from "@/forms";
import { t } from "@/i18n";

export function CallsPage() {
  return (
    <ResourcePage
      kind="webrtc"
      newLabel={t("resources.calls.new")}
      initial={{}}
      emptyHint={t("resources.calls.empty")}
      columns={[
        { label: t("schema.servers"), cell: ({ resource }) => <Excerpt>{resource.servers?.join(", ")}</Excerpt> },
      ]}
      deleteEffect={() => t("resources.calls.empty")}
    >
      {(editor) => <GeneratedFields {...editor} schema="WebRtc" first={["servers", "secret"]} />}
    </ResourcePage>
  );
}
