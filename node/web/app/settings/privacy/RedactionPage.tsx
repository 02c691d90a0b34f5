import { Excerpt, Hint, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Card, Radio, RadioGroup, TextField } from "@/ui";

export function RedactionPage() {
  const cards = t("privacy.redaction.cards");
  return (
    <ResourcePage
      kind="redaction_rule"
      newLabel={t("privacy.rule.new")}
      initial={{ card_numbers: true }}
      columns={[
        {
          label: t("privacy.redaction.what"),
          cell: ({ resource }) =>
            resource.card_numbers ? (
              cards
            ) : (
              <Excerpt>
                <code>{resource.pattern}</code>
              </Excerpt>
            ),
        },
      ]}
      deleteEffect={() => t("privacy.redaction.delete")}
    >
      {({ form, nameField }) => (
        <Card>
          {nameField}
          <RadioGroup
            label={t("privacy.redaction.what")}
            isDisabled={!form.canEdit}
            value={form.value.card_numbers ? "cards" : "pattern"}
            onChange={(choice) => form.patch({ card_numbers: choice === "cards" || undefined, pattern: undefined })}
          >
            <Radio value="cards" description={t("privacy.redaction.cards.hint")}>
              {cards}
            </Radio>
            <Radio value="pattern">{t("privacy.redaction.custom")}</Radio>
          </RadioGroup>
          {!form.value.card_numbers && (
            <TextField
              label={t("privacy.redaction.pattern")}
              description={t("privacy.redaction.pattern.hint")}
              placeholder="[0-9]{3}-[0-9]{2}-[0-9]{4}"
              isRequired
              {...form.text("pattern")}
            />
          )}
          <TextField
            label={t("privacy.redaction.replacement")}
            placeholder="***"
            maxLength={64}
            {...form.text("replacement")}
          />
          <Hint>{t("privacy.redaction.hint")}</Hint>
        </Card>
      )}
    </ResourcePage>
  );
}
