import { Copy, ExternalLink } from "lucide-react";
import { t } from "@/i18n";
import {
  Actions,
  Advanced,
  type EditorProps,
  Excerpt,
  FieldRow,
  Hint,
  ListField,
  LocalAddressNotice,
  LocalizedField,
  ResourcePage,
  SchemaForm,
} from "@/settings/kit";
import { Button, Card, Checkbox, copyText, LinkButton, Select, TextField } from "@/ui";
import { ColorField, isColor } from "./ColorField";
import { snippetOf, testPageOf, websitesOf } from "./links";
import { WidgetPreview } from "./WidgetPreview";
import styles from "./Widgets.module.css";

const POSITIONS = ["end", "start"] as const;
const VISIBILITIES = ["always", "open", "staffed"] as const;

/** Visitors see these labels in their own language, whichever the administrator uses. */
const COMMON_FIELDS = [
  { name: "name", type: "text", label: { en: "Name", ja: "お名前" } },
  { name: "email", type: "email", label: { en: "Email", ja: "メールアドレス" } },
] as const;

/** Reduces `shop.example/cart` to `https://shop.example`. */
function toOrigin(text: string): string {
  const url = text.includes("://") ? text : `https://${text}`;
  return !text.includes("*") && URL.canParse(url) ? new URL(url).origin : text;
}

function Installation({ form, saved }: EditorProps<"widget">) {
  const websites = websitesOf(form.value);
  const own = form.value.origins.filter((origin) => !websites.includes(origin));
  const testPage = saved && testPageOf(saved.name, saved.resource);
  return (
    <Card title={t("widgets.install")}>
      {/* biome-ignore lint/a11y/noStaticElementInteractions: it only observes the field inside. */}
      <div onBlur={() => form.patch({ origins: form.value.origins.map(toOrigin) })}>
        <ListField
          label={t("widgets.websites")}
          placeholder="https://www.example.com"
          {...form.field("origins")}
          value={websites}
          onChange={(next) => form.patch({ origins: [...own, ...next] })}
          description={t("widgets.websites.hint")}
        />
      </div>
      {saved ? (
        <>
          <TextField
            label={t("widgets.snippet")}
            description={t("widgets.snippet.hint")}
            multiline
            rows={3}
            isReadOnly
            className={styles.snippet}
            value={snippetOf(saved.name)}
          />
          <LocalAddressNotice url={location.origin} />
          <Actions>
            <Button icon={Copy} onPress={() => copyText(snippetOf(saved.name))}>
              {t("widgets.snippet.copy")}
            </Button>
            {testPage && (
              <LinkButton href={testPage} target="_blank" icon={ExternalLink}>
                {t("widgets.test")}
              </LinkButton>
            )}
          </Actions>
        </>
      ) : (
        <Hint>{t("widgets.snippet.later")}</Hint>
      )}
    </Card>
  );
}

function WidgetFields(editor: EditorProps<"widget">) {
  const { form, saved, nameField } = editor;
  const { fields = [], origins, position = "end", visibility = "always" } = form.value;
  return (
    <>
      {!saved && <Card>{nameField}</Card>}
      <Installation {...editor} />
      <Card title={t("widgets.appearance")}>
        <ColorField label={t("widgets.color")} {...form.field("color")} />
        <LocalizedField label={t("widgets.title")} {...form.field("title")} />
        <LocalizedField label={t("widgets.greeting")} multiline rows={2} {...form.field("greeting")} />
        <FieldRow>
          <Select
            label={t("widgets.position")}
            items={POSITIONS.map((id) => ({ id, label: t(`widgets.position.${id}`) }))}
            {...form.field("position")}
            value={position}
          />
          <Select
            label={t("widgets.visibility")}
            items={VISIBILITIES.map((id) => ({ id, label: t(`widgets.visibility.${id}`) }))}
            {...form.field("visibility")}
            value={visibility}
          />
        </FieldRow>
      </Card>
      <Card title={t("widgets.preChat")} description={t("widgets.preChat.hint")}>
        {COMMON_FIELDS.map((field) => (
          <Checkbox
            key={field.name}
            isDisabled={!form.canEdit}
            isSelected={fields.some(({ name }) => name === field.name)}
            onChange={(isOn) =>
              form.patch({ fields: isOn ? [...fields, field] : fields.filter(({ name }) => name !== field.name) })
            }
          >
            {t(`widgets.ask.${field.name}`)}
          </Checkbox>
        ))}
        <Checkbox {...form.flag("articles")}>{t("widgets.articles")}</Checkbox>
      </Card>
      <Advanced>
        <Checkbox
          isDisabled={!form.canEdit}
          isSelected={origins.includes(location.origin)}
          onChange={(isOn) => form.patch({ origins: isOn ? [location.origin, ...origins] : websitesOf(form.value) })}
        >
          {t("widgets.test.allow")}
        </Checkbox>
        <SchemaForm
          schema="Widget"
          form={form}
          omit={["origins", "color", "title", "greeting", "position", "visibility", "articles"]}
        />
      </Advanced>
    </>
  );
}

export function WidgetsPage() {
  return (
    <ResourcePage
      kind="widget"
      newLabel={t("widgets.new")}
      initial={{ origins: [location.origin] }}
      stayOnCreate
      columns={[
        {
          label: t("widgets.websites"),
          cell: ({ resource }) => <Excerpt>{websitesOf(resource).join(", ") || t("widgets.websites.none")}</Excerpt>,
        },
      ]}
      validate={({ color }) => ({ "/color": color != null && !isColor(color) && t("widgets.color.invalid") })}
      deleteEffect={() => t("widgets.delete")}
      aside={({ form }) => <WidgetPreview widget={form.value} />}
    >
      {(editor) => <WidgetFields {...editor} />}
    </ResourcePage>
  );
}
