import { useNavigate } from "@tanstack/react-router";
import { Plus } from "lucide-react";
import { isEmpty } from "@/conditions";
import { useDirectory } from "@/data";
import { usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Button } from "@/ui";
import { BackToList, DeleteMenu, PolicyPage, slaName, usePolicyDraft } from "../policy";
import { newSla } from "./model";
import { SlaFields } from "./SlaFields";
import { SlaList } from "./SlaList";

export function SlasPage() {
  const { base, segments } = usePageLocation();
  const { policy, saved, update, canEdit } = usePolicyDraft();
  const navigate = useNavigate();
  useDirectory();
  const index = Number(segments[0]);

  function create() {
    // Below a policy without conditions, the new one would never apply.
    const catchAll = policy.slas.findIndex(({ conditions }) => isEmpty(conditions));
    const position = catchAll < 0 ? policy.slas.length : catchAll;
    update(({ slas }) => slas.splice(position, 0, newSla(policy)));
    void navigate({ href: `${base}/${position}` });
  }
  function remove() {
    update(({ slas }) => slas.splice(index, 1));
    void navigate({ href: base, replace: true });
  }

  if (segments.length) {
    const sla = policy.slas[index];
    const published = saved.slas.find(({ name }) => name === sla?.name);
    const menu = canEdit && (
      <DeleteMenu
        name={slaName(sla)}
        effect={t("slas.delete")}
        target={published && { kind: "sla", name: published.name }}
        onDelete={remove}
      />
    );
    return (
      <PolicyPage title={sla?.name ? slaName(sla) : t("slas.new")} back={base} actions={menu}>
        {sla ? <SlaFields key={index} index={index} /> : <BackToList />}
      </PolicyPage>
    );
  }
  return (
    <PolicyPage
      actions={
        canEdit && (
          <Button variant="primary" icon={Plus} onPress={create}>
            {t("slas.new")}
          </Button>
        )
      }
    >
      <SlaList />
    </PolicyPage>
  );
}
