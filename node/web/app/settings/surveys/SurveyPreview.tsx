import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { Loaded, languageName } from "@/forms";
import { language, t } from "@/i18n";
import { Card, Select } from "@/ui";
import { useWidgetCode } from "../widgets/queries";

/** Renders a survey with the code and styles that customers get. Its answers are discarded. */
export function SurveyPreview({ questions }: { questions: Schemas["SurveyQuestion"][] }) {
  const [code, setCode] = useState<string>(language);
  const query = useWidgetCode();
  const languages = (query.data?.LANGUAGES ?? [code]).map((id) => ({ id, label: languageName(id) }));
  return (
    <Card
      title={t("outbound.preview")}
      action={
        <Select size="sm" aria-label={t("outbound.language")} items={languages} value={code} onChange={setCode} />
      }
    >
      <Loaded query={query}>
        {({ previewSurvey }) => (
          <div
            ref={(host) => {
              if (host) void previewSurvey(host, questions, code);
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}
