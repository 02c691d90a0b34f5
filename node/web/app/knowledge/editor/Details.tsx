import { useQuery } from "@tanstack/react-query";
import { ExternalLink, Globe, Link } from "lucide-react";
import { useState } from "react";
import { errorMessage, useCan } from "@/data";
import { Actions, Advanced, ChoiceField, changeResources, Hint, ListField, Loaded, uniqueName } from "@/forms";
import { t } from "@/i18n";
import {
  Button,
  Card,
  copyText,
  formatNumber,
  LinkButton,
  Properties,
  Property,
  Radio,
  RadioGroup,
  RelativeTime,
  TextField,
  toast,
} from "@/ui";
import styles from "../Knowledge.module.css";
import { staffUrl } from "../links";
import { listReasons, useCategoryOptions, useHelpCenter } from "../queries";
import { StatusBadge } from "../StatusBadge";
import type { Draft } from "./useDraft";

interface DetailsProps {
  draft: Draft;
  language: string;
  isReadOnly: boolean;
}

const toLines = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);

function Questions({ draft, language, isReadOnly }: DetailsProps) {
  // The stored list has no empty lines, but typing needs them.
  const [typed, setTyped] = useState("");
  const stored = draft.article.questions?.[language]?.join("\n") ?? "";
  return (
    <TextField
      multiline
      rows={3}
      label={t("knowledge.questions")}
      description={t("knowledge.questions.hint")}
      isReadOnly={isReadOnly}
      value={toLines(typed).join("\n") === stored ? typed : stored}
      onChange={(text) => {
        setTyped(text);
        draft.edit(({ questions }) => ({ questions: { ...questions, [language]: toLines(text) } }));
      }}
    />
  );
}

function Status({ draft: { name, stored, edited, error, hasConflict }, language }: DetailsProps) {
  const site = useHelpCenter().data;
  const canSetUp = useCan("settings:write");
  const hasDraft = stored.draft_version > 0 || Boolean(edited);
  const progress = error || hasConflict ? "notSaved" : edited ? "saving" : "draftSaved";
  const url = stored.is_public && site?.published && `${site.url}/${language}/articles/${encodeURIComponent(name)}`;
  return (
    <Card title={t("knowledge.status")}>
      <Actions>
        <StatusBadge isPublished={stored.published_version > 0} hasDraft={hasDraft} />
        {hasDraft && <Hint>{t(`knowledge.${progress}`)}</Hint>}
      </Actions>
      <Properties>
        <Property label={t("knowledge.helpful")}>{formatNumber(stored.votes.helped)}</Property>
        <Property label={t("knowledge.unhelpful")}>{formatNumber(stored.votes.did_not_help)}</Property>
      </Properties>
      {url && (
        <LinkButton icon={ExternalLink} target="_blank" href={url}>
          {t("knowledge.viewArticle")}
        </LinkButton>
      )}
      <Button icon={Link} onPress={() => copyText(url || staffUrl(name))}>
        {t(url ? "knowledge.copyLink" : "knowledge.copyStaffLink")}
      </Button>
      {stored.is_public && site?.published === false && canSetUp && (
        <LinkButton icon={Globe} href="/knowledge/help-center">
          {t("knowledge.site.setUp")}
        </LinkButton>
      )}
    </Card>
  );
}

function Reasons({ name }: { name: string }) {
  const query = useQuery({ queryKey: ["article-reasons", name], queryFn: () => listReasons(name), staleTime: 0 });
  return (
    <Card title={t("knowledge.reasons")}>
      <Loaded query={query}>
        {({ reasons }) =>
          reasons.length ? (
            reasons.map(({ text, at_ms }) => (
              <div key={text} className={styles.wrap}>
                <p dir="auto">{text}</p>
                <RelativeTime at={at_ms} className={styles.inline} />
              </div>
            ))
          ) : (
            <Hint>{t("knowledge.reasons.none")}</Hint>
          )
        }
      </Loaded>
    </Card>
  );
}

/** The cards beside the editor. */
export function Details(props: DetailsProps) {
  const { draft, language, isReadOnly } = props;
  const { article, edit } = draft;
  const categories = useCategoryOptions();
  const canReadReasons = useCan("content:write", "reports:read");

  async function chooseCategory(choice: string | undefined) {
    const names = categories.map(({ id }) => id);
    if (!choice || names.includes(choice)) return edit(() => ({ category: choice }));
    const name = uniqueName(choice, names);
    await changeResources([
      { kind: "article_category", name, resource: { title: { [language]: choice } }, expected_version: 0 },
    ]);
    edit(() => ({ category: name }));
  }

  return (
    <>
      {draft.name && <Status {...props} />}
      <Card>
        <RadioGroup
          label={t("knowledge.visibility")}
          isDisabled={isReadOnly}
          value={article.internal ? "internal" : "public"}
          onChange={(value) => edit(() => ({ internal: value === "internal" }))}
        >
          {(["public", "internal"] as const).map((value) => (
            <Radio key={value} value={value} description={t(`knowledge.${value}.hint`)}>
              {t(`knowledge.${value}`)}
            </Radio>
          ))}
        </RadioGroup>
        <ChoiceField
          isOptional
          allowsCustom
          label={t("knowledge.category")}
          description={t("knowledge.category.hint")}
          items={categories}
          isDisabled={isReadOnly}
          value={article.category}
          onChange={(choice) => chooseCategory(choice).catch((error) => toast.error(errorMessage(error)))}
        />
        <Questions {...props} />
        <Advanced>
          <ListField
            label={t("knowledge.keywords")}
            description={t("knowledge.keywords.hint")}
            isDisabled={isReadOnly}
            value={article.keywords}
            onChange={(keywords) => edit(() => ({ keywords }))}
          />
        </Advanced>
      </Card>
      {canReadReasons && draft.stored.votes.did_not_help > 0 && <Reasons name={draft.name} />}
    </>
  );
}
