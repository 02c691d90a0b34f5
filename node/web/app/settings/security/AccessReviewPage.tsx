import { api, unwrap, useNames } from "@/data";
import { ItemTable, inWorkspace, Loaded, SettingsPage, useAction, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Button, EmptyState, humanize } from "@/ui";
import { useAccessReview } from "./accessReview";

const ITEM = "/v1/admin/tenants/{tenant}/access-review/{kind}/{name}";

export function AccessReviewPage() {
  const { title, icon } = usePageLocation();
  const { agentName } = useNames();
  const query = useAccessReview(0);
  const [dialog, run] = useAction();
  async function settle(kind: string, name: string) {
    await unwrap(api.POST(ITEM, { ...inWorkspace({ kind, name }), body: {} }));
    await query.refetch();
  }
  const confirm = (kind: string, name: string) =>
    run(() => settle(kind, name), {
      question: {
        title: t("settings.review.confirm.title", { name }),
        body: t("settings.review.confirm.body"),
        confirmLabel: t("settings.review.confirm"),
      },
    });
  return (
    <SettingsPage>
      <Loaded query={query}>
        {({ items }) => (
          <ItemTable
            label={title}
            items={items}
            rowKey={({ kind, name }) => `${kind}/${name}`}
            empty={<EmptyState icon={icon} title={t("settings.review.none")} />}
            columns={[
              { label: t("common.name"), cell: ({ name }) => name },
              { label: t("settings.review.kind"), cell: ({ kind }) => humanize(kind) },
              {
                label: t("settings.review.author"),
                cell: ({ author }) => (author.startsWith("agt_") ? agentName(author) : author),
              },
              {
                label: t("settings.review.state"),
                cell: ({ is_stopped }) => t(is_stopped ? "settings.review.stopped" : "settings.review.running"),
              },
              {
                label: t("settings.review.open"),
                cell: ({ kind, name, is_stopped }) =>
                  kind === "api_key" && is_stopped ? (
                    t("settings.review.rotate")
                  ) : kind === "revoked_api_key" ? (
                    <Button size="sm" onPress={() => run(() => settle(kind, name))}>
                      {t("settings.review.dismiss")}
                    </Button>
                  ) : (
                    <Button size="sm" onPress={() => confirm(kind, name)}>
                      {t("settings.review.confirm")}
                    </Button>
                  ),
              },
            ]}
          />
        )}
      </Loaded>
      {dialog}
    </SettingsPage>
  );
}
