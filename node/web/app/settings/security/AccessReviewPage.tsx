import type { Schemas } from "@kaiwa/sdk";
import { api, unwrap } from "@/data";
import {
  Excerpt,
  ItemTable,
  inWorkspace,
  kindName,
  Loaded,
  SettingsPage,
  useAction,
  useAuthorName,
  usePageLocation,
  useSettingNames,
} from "@/forms";
import { pathOf } from "@/forms/dependents";
import { t } from "@/i18n";
import { Badge, Button, EmptyState, LinkButton } from "@/ui";
import { useAccessReview } from "./accessReview";

type Item = Schemas["AccessReviewItem"];

const ITEM = "/v1/admin/tenants/{tenant}/access-review/{kind}/{name}";
const API_KEYS = "/settings/api-keys";

function Status({ item: { kind, is_stopped } }: { item: Item }) {
  if (!is_stopped) return <Badge tone="warning">{t("settings.review.running")}</Badge>;
  return <Badge>{t(kind === "revoked_api_key" ? "settings.review.revoked" : "settings.review.stopped")}</Badge>;
}

export function AccessReviewPage() {
  const { title, icon } = usePageLocation();
  const authorName = useAuthorName();
  const settingName = useSettingNames();
  const query = useAccessReview(0);
  const [dialog, run] = useAction();

  const labelOf = (kind: string, name: string) => settingName(kind === "revoked_api_key" ? "api_key" : kind, name);

  function actionFor({ kind, name, is_stopped }: Item) {
    if (kind === "api_key" && is_stopped) {
      return (
        <LinkButton size="sm" href={API_KEYS}>
          {t("settings.review.rotate")}
        </LinkButton>
      );
    }
    const settle = () => unwrap(api.POST(ITEM, { ...inWorkspace({ kind, name }), body: {} }));
    const question = {
      title: t("settings.review.confirm.title", { name: labelOf(kind, name) }),
      body: t(is_stopped ? "settings.review.confirm.stopped" : "settings.review.confirm.body"),
      confirmLabel: t("settings.review.confirm"),
      isDanger: false,
    };
    const isRevoked = kind === "revoked_api_key";
    return (
      <Button size="sm" onPress={() => run(settle, isRevoked ? {} : { question })}>
        {t(isRevoked ? "settings.review.dismiss" : "settings.review.confirm")}
      </Button>
    );
  }

  return (
    <SettingsPage>
      <Loaded query={query}>
        {({ items }) => (
          <ItemTable
            label={title}
            items={items}
            rowKey={({ kind, name }) => `${kind}/${name}`}
            href={(item) => (item.kind.endsWith("api_key") ? API_KEYS : pathOf(item))}
            empty={<EmptyState icon={icon} title={t("settings.review.none")} />}
            columns={[
              {
                label: t("common.name"),
                cell: ({ name, kind, author }) => (
                  <>
                    {labelOf(kind, name)}
                    <Excerpt>{t("settings.review.origin", { kind: kindName(kind), name: authorName(author) })}</Excerpt>
                  </>
                ),
              },
              { label: t("settings.review.state"), cell: (item) => <Status item={item} />, isCompact: true },
              { label: "", cell: actionFor, isCompact: true },
            ]}
          />
        )}
      </Loaded>
      {dialog}
    </SettingsPage>
  );
}
