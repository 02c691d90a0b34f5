import { useState } from "react";
import { CannedEditor } from "@/composer/canned/CannedEditor";
import { type CannedResponse, contentOf } from "@/composer/canned/content";
import { FileCount } from "@/composer/canned/FileCount";
import { fillMarkdown, fillPlaceholders } from "@/composer/canned/placeholders";
import { plainText } from "@/conversation/drafts/document";
import { Markdown } from "@/conversation/transcript/Markdown";
import { useSession } from "@/data";
import { Advanced, type EditorProps, Excerpt, QueuesField, ResourcePage, SchemaForm, useUsage } from "@/forms";
import { t } from "@/i18n";
import { Card } from "@/ui";
import { Bubble } from "../bots/Bubble";
import { queuesColumn } from "./columns";

function Fields({
  form,
  nameField,
  onUploading,
}: EditorProps<"canned_response"> & { onUploading: (is: boolean) => void }) {
  const { text = "", markdown } = form.value;
  const names = { customer: t("resources.canned.sampleCustomer"), agent: useSession().name };
  function change(changes: Partial<CannedResponse>) {
    // Unlike `patch`, this removes a key whose value is `undefined`, so an edit that is undone is no change.
    for (const key of Object.keys(changes) as (keyof CannedResponse)[]) form.at(key).set(changes[key]);
  }
  return (
    <>
      <Card>
        {nameField}
        <CannedEditor
          value={{ ...form.value, text }}
          errorMessage={form.text("text").errorMessage ?? form.field("files").errorMessage}
          isReadOnly={!form.canEdit}
          onChange={change}
          onUploading={onUploading}
        />
        <QueuesField
          label={t("resources.availableIn")}
          placeholder={t("resources.allQueues")}
          {...form.field("queues")}
        />
      </Card>
      {text && (
        <Card title={t("resources.preview")}>
          <Bubble from="business">
            {markdown ? <Markdown text={fillMarkdown(text, names)} /> : fillPlaceholders(text, names)}
          </Bubble>
        </Card>
      )}
      <Advanced isLazy={!form.errors.length}>
        <SchemaForm schema="CannedResponse" form={form} omit={["text", "markdown", "files", "queues"]} />
      </Advanced>
    </>
  );
}

export function CannedResponsesPage() {
  const [isUploading, setUploading] = useState(false);
  const usage = useUsage("canned_response");
  return (
    <ResourcePage
      kind="canned_response"
      newLabel={t("resources.canned.new")}
      nameHint={t("resources.canned.nameHint")}
      initial={{ text: "" }}
      columns={[
        {
          label: t("schema.say"),
          cell: ({ resource }) => (
            <Excerpt>
              <FileCount response={resource} />
              {plainText({ content: contentOf(resource) })}
            </Excerpt>
          ),
        },
        queuesColumn(),
        ...usage.columns,
      ]}
      sort={usage.sort}
      validate={({ text }) => ({
        "/text": !text && t("canned.error.empty"),
        "/files": isUploading && t("canned.error.uploading"),
      })}
      deleteEffect={() => t("resources.canned.delete")}
    >
      {(editor) => <Fields {...editor} onUploading={setUploading} />}
    </ResourcePage>
  );
}
