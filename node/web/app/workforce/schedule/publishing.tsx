import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { api, queryClient, unwrap } from "@/data";
import { refreshSettings } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Badge, Banner, Button, Checkbox, toast, useIsPhone } from "@/ui";
import { byId } from "../plans/queries";
import { SCHEDULE, type Schedule, scheduleKey } from "./useEditor";

/** The rules that the server does not let a planner waive. */
const MANDATORY: Schemas["ScheduleRule"][] = ["overlap", "outside_week", "time_off"];

interface PublishProps {
  view: Schedule;
  isSaving: boolean;
  replacesOther: boolean;
}

const isLive = (view: Schedule) => view.summary.published && !view.has_unpublished_changes;

export async function unpublish(id: string): Promise<void> {
  const view = await unwrap(api.POST(`${SCHEDULE}/unpublish`, { ...byId(id), body: {} }));
  queryClient.setQueryData(scheduleKey(id), view);
}

export function StatusBadge({ view, isSaving }: Omit<PublishProps, "replacesOther">) {
  const isPhone = useIsPhone();
  if (isSaving) return <Badge>{t("planning.saving")}</Badge>;
  if (isLive(view)) return <Badge tone="success">{t("planning.published")}</Badge>;
  return view.summary.published ? (
    <Badge tone="warning">{t(isPhone ? "planning.edited" : "planning.unpublishedChanges")}</Badge>
  ) : (
    <Badge>{t("planning.draft")}</Badge>
  );
}

export function PublishButton({ view, isSaving, replacesOther }: PublishProps) {
  // The dialog keeps the version that the planner saw, so that it cannot publish a colleague's later edits.
  const [reviewed, setReviewed] = useState<Schedule>();
  return (
    <>
      <Button variant="primary" isDisabled={isSaving || isLive(view)} onPress={() => setReviewed(view)}>
        {t("planning.publish")}
      </Button>
      {reviewed && (
        <PublishDialog view={reviewed} replacesOther={replacesOther} onClose={() => setReviewed(undefined)} />
      )}
    </>
  );
}

function PublishDialog({ view, replacesOther, onClose }: Omit<PublishProps, "isSaving"> & { onClose: () => void }) {
  const { summary, version, shifts, violations } = view;
  const [isWaived, setWaived] = useState(false);
  const isBlocked = violations.some(({ rule }) => MANDATORY.includes(rule));
  async function publish() {
    try {
      await unwrap(
        api.POST(`${SCHEDULE}/publish`, { ...byId(summary.id), body: { version, allow_violations: isWaived } }),
      );
      toast.success(t("planning.publish.done"));
    } finally {
      await Promise.all([queryClient.invalidateQueries({ queryKey: scheduleKey(summary.id) }), refreshSettings()]);
    }
  }
  return (
    <FormDialog
      title={t("planning.publish.title")}
      description={t("planning.publish.body", {
        shifts: shifts.length,
        agents: new Set(shifts.map(({ agent }) => agent)).size,
      })}
      submitLabel={t("planning.publish")}
      isDisabled={violations.length > 0 && !isWaived}
      onSubmit={publish}
      onClose={onClose}
    >
      {replacesOther && <Banner tone="warning">{t("planning.publish.replaces")}</Banner>}
      {isBlocked && <Banner tone="danger">{t("planning.publish.blocked")}</Banner>}
      {violations.length > 0 && !isBlocked && (
        <Checkbox isSelected={isWaived} onChange={setWaived}>
          {t("planning.publish.waive", { count: violations.length })}
        </Checkbox>
      )}
    </FormDialog>
  );
}
