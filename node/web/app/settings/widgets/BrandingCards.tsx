import type { Schemas } from "@kaiwa/sdk";
import { Languages } from "lucide-react";
import {
  Actions,
  ChoiceField,
  ChoicesField,
  FieldRow,
  ImageField,
  LocalizedField,
  NumberField,
  type Scope,
} from "@/forms";
import { t } from "@/i18n";
import { Card, LinkButton, Select } from "@/ui";
import { ColorField } from "./ColorField";
import { useWidgetCode } from "./queries";
import { languageItems } from "./WidgetPreview";

const THEMES = ["auto", "light", "dark"] as const;
const POSITIONS = ["end", "start"] as const;
const VISIBILITIES = ["always", "open", "staffed"] as const;
const OFFSET = { min: 0, max: 200, placeholder: "20" };

/** The settings that the preview shows: the look, the texts and the chat button. */
export function BrandingCards({ form }: { form: Scope<Schemas["Widget"]> }) {
  const { color, theme = "auto", position = "end", visibility = "always" } = form.value;
  const languages = languageItems(useWidgetCode().data);
  const text = { languages: languages.map(({ id }) => id), placeholder: t("widgets.text.default") };
  return (
    <>
      <Card title={t("widgets.notice")} description={t("widgets.notice.hint")}>
        <LocalizedField
          label={t("widgets.notice.text")}
          multiline
          rows={2}
          {...text}
          placeholder={t("widgets.notice.none")}
          {...form.field("notice")}
        />
      </Card>
      <Card title={t("widgets.appearance")}>
        <ImageField label={t("widgets.logo")} description={t("widgets.logo.hint")} {...form.field("logo")} />
        <ColorField label={t("widgets.color")} {...form.field("color")} />
        <ColorField label={t("widgets.headerColor")} fallback={color} {...form.field("header_color")} />
        <FieldRow>
          <Select
            label={t("widgets.theme")}
            items={THEMES.map((id) => ({ id, label: t(`widgets.theme.${id}`) }))}
            {...form.field("theme")}
            value={theme}
          />
        </FieldRow>
      </Card>
      <Card title={t("widgets.texts")} description={t("widgets.texts.hint")}>
        <LocalizedField label={t("widgets.title")} {...text} {...form.field("title")} />
        <LocalizedField label={t("widgets.greeting")} multiline rows={2} {...text} {...form.field("greeting")} />
        <LocalizedField label={t("widgets.away")} multiline rows={2} {...text} {...form.field("away_message")} />
        <ChoiceField
          isOptional
          label={t("widgets.language")}
          description={t("widgets.language.hint")}
          placeholder={t("widgets.language.browser")}
          items={languages}
          {...form.field("default_language")}
        />
        <ChoicesField
          label={t("widgets.languages")}
          description={t("widgets.languages.hint")}
          placeholder={t("widgets.languages.all")}
          items={languages}
          {...form.field("languages")}
        />
        <Actions>
          <LinkButton size="sm" icon={Languages} href="/settings/translations">
            {t("widgets.translations.manage")}
          </LinkButton>
        </Actions>
      </Card>
      <Card title={t("widgets.launcher")}>
        <LocalizedField
          label={t("widgets.launcher.text")}
          {...text}
          placeholder={t("widgets.launcher.iconOnly")}
          {...form.field("launcher_text")}
        />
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
        <FieldRow>
          <NumberField label={t("widgets.offset.x")} {...OFFSET} {...form.field("offset_x")} />
          <NumberField label={t("widgets.offset.y")} {...OFFSET} {...form.field("offset_y")} />
        </FieldRow>
      </Card>
    </>
  );
}
