import { useQuery } from "@tanstack/react-query";
import { UserRoundPlus } from "lucide-react";
import { useState } from "react";
import { Stat, Stats } from "@/charts";
import { unwrap } from "@/data";
import { t } from "@/i18n";
import { Button, formatBytes, formatNumber } from "@/ui";
import { operator, tenantPath } from "./api";
import { type AccountLink, invite, LinkDialog, PersonDialog, WorkspaceDialog } from "./dialogs";
import { Members } from "./Members";
import { Heading, Loaded } from "./parts";

const QUOTAS = ["agents", "open_conversations", "file_bytes", "api_keys"] as const;

/** One workspace: its usage, and the means to restore its members' access. */
export function WorkspacePage({ tenant }: { tenant: string }) {
  const [dialog, setDialog] = useState<"rename" | "invite">();
  const [link, setLink] = useState<AccountLink>();
  const query = useQuery({
    queryKey: ["system", "tenant", tenant],
    queryFn: () =>
      Promise.all([
        unwrap(operator.GET("/v1/admin/tenants/{tenant}", tenantPath(tenant))),
        unwrap(operator.GET("/v1/admin/tenants/{tenant}/quotas", tenantPath(tenant))),
      ]),
    staleTime: 0,
  });
  const close = () => setDialog(undefined);
  return (
    <Loaded query={query}>
      {([workspace, { usage, quotas }]) => (
        <>
          <Heading title={workspace.name} description={t("system.workspace.hint")}>
            <Button onPress={() => setDialog("rename")}>{t("system.rename")}</Button>
            <Button variant="primary" icon={UserRoundPlus} onPress={() => setDialog("invite")}>
              {t("system.inviteOwner")}
            </Button>
          </Heading>
          <Stats>
            {QUOTAS.map((id) => {
              const format = id === "file_bytes" ? formatBytes : formatNumber;
              const limit = quotas[id];
              const detail = limit == null ? t("system.noQuota") : t("system.quota", { limit: format(limit) });
              return <Stat key={id} label={t(`system.usage.${id}`)} value={format(usage[id])} detail={detail} />;
            })}
          </Stats>
          <Members tenant={tenant} onLink={setLink} />
          {dialog === "rename" && <WorkspaceDialog tenant={workspace} onClose={close} />}
          {dialog === "invite" && (
            <PersonDialog
              asksName
              title={t("system.inviteOwner")}
              description={t("system.inviteOwner.hint")}
              onSubmit={(person) => invite(tenant, { ...person, role: "owner" }).then(setLink)}
              onClose={close}
            />
          )}
          {link && <LinkDialog link={link} onClose={() => setLink(undefined)} />}
        </>
      )}
    </Loaded>
  );
}
