import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { LANGUAGES, language, t } from "@/i18n";
import { Card, Select } from "@/ui";
import { Loaded } from "../kit";

type Questions = Schemas["SurveyQuestion"][];
type SurveyForm = (root: ShadowRoot, questions: Questions, language: string, send: () => undefined) => HTMLElement;

const SCRIPT = "/web/survey.js";

async function loadRenderer(): Promise<{ surveyForm: SurveyForm; sheet: CSSStyleSheet }> {
  const [{ surveyForm }, styles] = await Promise.all([import(/* @vite-ignore */ SCRIPT), fetch("/web/kaiwa.css")]);
  return { surveyForm, sheet: await new CSSStyleSheet().replace(await styles.text()) };
}

/** Renders a survey with the code and styles that customers get. Answers go nowhere. */
export function SurveyPreview({ questions }: { questions: Questions }) {
  const [code, setCode] = useState<string>(language);
  const query = useQuery({ queryKey: ["survey-renderer"], queryFn: loadRenderer, staleTime: Infinity });
  const languages = Object.entries(LANGUAGES).map(([id, label]) => ({ id, label }));
  return (
    <Card
      title={t("outbound.preview")}
      action={
        <Select size="sm" aria-label={t("outbound.language")} items={languages} value={code} onChange={setCode} />
      }
    >
      <Loaded query={query}>
        {({ surveyForm, sheet }) => (
          <div
            lang={code}
            // The customer's styles follow the system's theme, which can differ from the application's.
            style={{
              background: "Canvas",
              color: "CanvasText",
              padding: "var(--space-3)",
              borderRadius: "var(--radius-md)",
            }}
            ref={(host) => {
              if (!host) return;
              const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
              root.adoptedStyleSheets = [sheet];
              root.replaceChildren(surveyForm(root, questions, code, () => undefined));
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}
