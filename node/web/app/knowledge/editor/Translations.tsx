import { useMutation } from "@tanstack/react-query";
import { Plus, Sparkles, Trash2 } from "lucide-react";
import { Lexer } from "marked";
import { api, errorMessage, unwrap, useResources } from "@/data";
import { Actions, COMMON_LANGUAGES, inWorkspace, languageName } from "@/forms";
import { t } from "@/i18n";
import { Button, IconButton, Picker, Tab, TabList, TabPanel, Tabs, toast } from "@/ui";
import styles from "./Editor.module.css";
import { RichText } from "./RichText";
import type { Draft } from "./useDraft";

const LANGUAGE_TAG = /^[a-z]{2,3}(-[A-Za-z0-9]{2,8})*$/;

/** Translates block by block, because an article can exceed what a model accepts at once. */
async function translate(source: string, target_language: string): Promise<string> {
  const blocks = [];
  for (const { type, raw } of Lexer.lex(source)) {
    const request = { ...inWorkspace(), body: { text: raw.trim(), target_language } };
    if (["code", "def", "hr"].includes(type)) blocks.push(raw.trimEnd());
    else if (raw.trim()) blocks.push((await unwrap(api.POST("/v1/admin/tenants/{tenant}/translations", request))).text);
  }
  return blocks.join("\n\n");
}

const without = <Value,>(values: Record<string, Value> | undefined, key: string) =>
  Object.fromEntries(Object.entries(values ?? {}).filter(([other]) => other !== key));

interface TranslationsProps {
  draft: Draft;
  language: string;
  isReadOnly: boolean;
  onLanguage: (language: string) => void;
  onUploading: (change: 1 | -1) => void;
}

/** A tab with the title and text of each language. */
export function Translations({ draft, language, isReadOnly, onLanguage, onUploading }: TranslationsProps) {
  const { article, edit } = draft;
  const codes = [...new Set([...Object.keys(article.title), language])].sort();
  const source = codes.includes("en") && article.text.en ? "en" : codes.find((code) => article.text[code]);
  const canTranslate = useResources("assistant").data?.[0]?.resource.translation;
  const write = (key: "title" | "text", value: string, code = language) =>
    edit((current) => ({ [key]: { ...current[key], [code]: value } }));

  const fill = useMutation({
    async mutationFn({ from, to, usesAi }: { from: string; to: string; usesAi: boolean }) {
      for (const key of ["title", "text"] as const) {
        const original = article[key][from] ?? "";
        if (!article[key][to]) write(key, usesAi ? await translate(original, to) : original, to);
      }
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  const isLocked = isReadOnly || fill.isPending;

  function add(code: string) {
    if (!LANGUAGE_TAG.test(code)) return toast.error(t("knowledge.translation.invalid"));
    edit(({ title, text }) => ({ title: { [code]: "", ...title }, text: { [code]: "", ...text } }));
    onLanguage(code);
  }

  function remove() {
    edit(({ title, text, questions }) => ({
      title: without(title, language),
      text: without(text, language),
      questions: without(questions, language),
    }));
    const undo = () =>
      edit(({ title, text, questions }) => ({
        title: { ...article.title, ...title },
        text: { ...article.text, ...text },
        questions: { ...article.questions, ...questions },
      }));
    toast(t("knowledge.translation.removed"), { undo });
  }

  const others = COMMON_LANGUAGES.filter((id) => !codes.includes(id)).map((id) => ({ id, label: languageName(id) }));
  return (
    <Tabs className={styles.sheet} selectedKey={language} onSelectionChange={(key) => onLanguage(String(key))}>
      <div className={styles.languages}>
        <TabList aria-label={t("schema.languages")}>
          {codes.map((code) => (
            <Tab key={code} id={code}>
              {languageName(code)}
            </Tab>
          ))}
        </TabList>
        <Picker label={t("schema.languages")} items={others} onSelect={add} onCreate={add}>
          <Button variant="ghost" size="sm" icon={Plus} isDisabled={isLocked}>
            {t("knowledge.translation.add")}
          </Button>
        </Picker>
        {codes.length > 1 && (
          <IconButton
            size="sm"
            icon={Trash2}
            className={styles.end}
            label={t("knowledge.translation.remove")}
            isDisabled={isLocked}
            onPress={remove}
          />
        )}
      </div>
      <TabPanel key={language} id={language}>
        <textarea
          rows={1}
          aria-label={t("schema.title")}
          placeholder={t("schema.title")}
          lang={language}
          dir="auto"
          maxLength={1000}
          className={styles.title}
          readOnly={isLocked}
          value={article.title[language] ?? ""}
          onChange={({ target }) => write("title", target.value.replaceAll("\n", " "))}
        />
        {source && !article.text[language] && !isReadOnly && (
          <div className={styles.start}>
            <Actions>
              {canTranslate && (
                <Button
                  size="sm"
                  icon={Sparkles}
                  isPending={fill.isPending}
                  onPress={() => fill.mutate({ from: source, to: language, usesAi: true })}
                >
                  {t("knowledge.translation.ai")}
                </Button>
              )}
              <Button
                size="sm"
                isDisabled={isLocked}
                onPress={() => fill.mutate({ from: source, to: language, usesAi: false })}
              >
                {t("knowledge.translation.copy", { language: languageName(source) })}
              </Button>
            </Actions>
          </div>
        )}
        <RichText
          value={article.text[language] ?? ""}
          language={language}
          isReadOnly={isLocked}
          onChange={(text) => write("text", text)}
          onUploading={onUploading}
        />
      </TabPanel>
    </Tabs>
  );
}
