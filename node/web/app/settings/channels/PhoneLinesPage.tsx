import { t } from "@/i18n";
import { Excerpt, GeneratedFields, ResourcePage } from "../kit";

export function PhoneLinesPage() {
  return (
    <ResourcePage
      kind="voice_line"
      newLabel={t("resources.phone.new")}
      initial={{ announce_every_ms: 45_000 }}
      columns={[{ label: t("schema.bridge_url"), cell: ({ resource }) => <Excerpt>{resource.bridge_url}</Excerpt> }]}
      deleteEffect={() => t("resources.phone.delete")}
    >
      {(editor) => (
        <GeneratedFields {...editor} schema="VoiceLine" first={["bridge_url", "secret", "country", "record"]} />
      )}
    </ResourcePage>
  );
}
