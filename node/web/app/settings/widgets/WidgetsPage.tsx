import { Copy, ExternalLink } from "lucide-react";
import {
  Actions,
  Advanced,
  type EditorProps,
  Excerpt,
  Hint,
  ListField,
  LocalAddressNotice,
  ResourcePage,
  SchemaForm,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Button, Card, Checkbox, copyText, LinkButton, TextField } from "@/ui";
import { BrandingCards } from "./BrandingCards";
import { CobrowseCard, cobrowseErrors } from "./CobrowseCard";
import { isColor } from "./ColorField";
import { COMMON_FIELDS } from "./commonFields";
import { FilesCard } from "./FilesCard";
import { snippetOf, testPageOf, websitesOf } from "./links";
import { ProactiveCard, proactiveErrors } from "./ProactiveCard";
import { useChatOptions } from "./queries";
import { TargetingFields, targetingErrors } from "./TargetingFields";
import { WidgetPreview } from "./WidgetPreview";
import styles from "./Widgets.module.css";

/** The settings that the generated form leaves to the cards. */
const DESIGNED = [
  "origins",
  "logo",
  "color",
  "header_color",
  "theme",
  "title",
  "greeting",
  "away_message",
  "notice",
  "default_language",
  "languages",
  "targeting",
  "segments",
  "launcher_text",
  "position",
  "visibility",
  "offset_x",
  "offset_y",
  "articles",
  "show_team",
  "voice_messages",
  "dictation",
  "file_max_mib",
  "file_types",
  "email_transcripts",
  "cobrowse",
  "proactive_messages",
] as const;

const colorError = (color?: string | null) => color != null && !isColor(color) && t("widgets.color.invalid");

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
  const { form, nameField } = editor;
  const { fields = [], origins } = form.value;
  const options = useChatOptions();
  return (
    <>
      <Card>{nameField}</Card>
      <Installation {...editor} />
      <BrandingCards form={form} />
      <Card title={t("widgets.targeting")} description={t("widgets.targeting.hint")}>
        <TargetingFields scope={form} />
        <Actions>
          <LinkButton size="sm" href="/settings/segments">
            {t("widgets.segment.manage")}
          </LinkButton>
        </Actions>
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
        <Checkbox description={t("widgets.showTeam.hint")} {...form.flag("show_team")}>
          {t("widgets.showTeam")}
        </Checkbox>
        <Checkbox {...form.flag("articles")}>{t("widgets.articles")}</Checkbox>
        <Checkbox {...form.flag("voice_messages", true)}>{t("widgets.voiceMessages")}</Checkbox>
        <Checkbox {...form.flag("dictation", true)}>{t("widgets.dictation")}</Checkbox>
      </Card>
      <FilesCard form={form} />
      <Card title={t("widgets.services")}>
        <Checkbox description={t("widgets.transcripts.hint")} {...form.flag("email_transcripts", true)}>
          {t("widgets.transcripts")}
        </Checkbox>
        {options && (
          <div className={styles.heading}>
            <Hint>{t(options.callbacks ? "widgets.callbacks.on" : "widgets.callbacks.off")}</Hint>
            <LinkButton size="sm" href="/settings/phone-lines">
              {t("widgets.callbacks.setUp")}
            </LinkButton>
          </div>
        )}
      </Card>
      <ProactiveCard list={form.at("proactive_messages")} />
      <CobrowseCard cobrowse={form.at("cobrowse")} />
      <Advanced>
        <Checkbox
          isDisabled={!form.canEdit}
          isSelected={origins.includes(location.origin)}
          onChange={(isOn) => form.patch({ origins: isOn ? [location.origin, ...origins] : websitesOf(form.value) })}
        >
          {t("widgets.test.allow")}
        </Checkbox>
        <SchemaForm schema="Widget" form={form} omit={[...DESIGNED]} />
      </Advanced>
    </>
  );
}

export function WidgetsPage() {
  // The setting needs log version 2, which a workspace that already uses it is sure to have.
  const showsTeam = useResourceList("widget").data?.some(({ resource }) => resource.show_team);
  return (
    <ResourcePage
      kind="widget"
      newLabel={t("widgets.new")}
      initial={{ origins: [location.origin], articles: true, show_team: showsTeam || undefined }}
      stayOnCreate
      columns={[
        {
          label: t("widgets.websites"),
          cell: ({ resource }) => <Excerpt>{websitesOf(resource).join(", ") || t("widgets.websites.none")}</Excerpt>,
        },
      ]}
      validate={(widget) => ({
        "/color": colorError(widget.color),
        "/header_color": colorError(widget.header_color),
        ...targetingErrors(widget),
        ...cobrowseErrors(widget.cobrowse),
        ...proactiveErrors(widget.proactive_messages),
      })}
      deleteEffect={() => t("widgets.delete")}
      aside={({ form, saved }) => <WidgetPreview widget={form.value} name={saved?.name} />}
    >
      {(editor) => <WidgetFields {...editor} />}
    </ResourcePage>
  );
}
