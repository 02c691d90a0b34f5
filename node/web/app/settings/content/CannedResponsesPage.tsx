import { Plus } from "lucide-react";
import { useId } from "react";
import { useSession } from "@/data";
import { Actions, Advanced, type EditorProps, Excerpt, QueuesField, ResourcePage, SchemaForm } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, TextField } from "@/ui";
import { Bubble } from "../bots/Bubble";
import { queuesColumn } from "./columns";

const VARIABLES = ["customer", "agent"] as const;

function Fields({ form, nameField }: EditorProps<"canned_response">) {
  const id = useId();
  const agent = useSession().name;
  const text = form.text("text");
  const preview = text.value.replace(/\{\{ *(customer|agent) *\}\}/g, (_, name) =>
    name === "agent" ? agent : t("resources.canned.sampleCustomer"),
  );
  function insert(variable: string) {
    const input = document.getElementById(id) as HTMLTextAreaElement;
    input.setRangeText(`{{ ${variable} }}`, input.selectionStart, input.selectionEnd, "end");
    text.onChange(input.value);
    input.focus();
  }
  return (
    <>
      <Card>
        {nameField}
        <TextField id={id} label={t("schema.say")} multiline rows={6} isRequired {...text} />
        {form.canEdit && (
          <Actions>
            {VARIABLES.map((variable) => (
              <Button key={variable} size="sm" icon={Plus} onPress={() => insert(variable)}>
                {t(`resources.canned.${variable}`)}
              </Button>
            ))}
          </Actions>
        )}
        <QueuesField
          label={t("resources.availableIn")}
          placeholder={t("resources.allQueues")}
          {...form.field("queues")}
        />
      </Card>
      {preview && (
        <Card title={t("resources.preview")}>
          <Bubble from="business">{preview}</Bubble>
        </Card>
      )}
      <Advanced isLazy={!form.errors.length}>
        <SchemaForm schema="CannedResponse" form={form} omit={["text", "queues"]} />
      </Advanced>
    </>
  );
}

export function CannedResponsesPage() {
  return (
    <ResourcePage
      kind="canned_response"
      newLabel={t("resources.canned.new")}
      nameHint={t("resources.canned.nameHint")}
      initial={{ text: "" }}
      columns={[{ label: t("schema.say"), cell: ({ resource }) => <Excerpt>{resource.text}</Excerpt> }, queuesColumn()]}
      deleteEffect={() => t("resources.canned.delete")}
    >
      {(editor) => <Fields {...editor} />}
    </ResourcePage>
  );
}
