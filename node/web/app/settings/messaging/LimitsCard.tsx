import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { Actions, changeResources, ListField, NumberField, useAction, useCanWrite, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, Form } from "@/ui";

type Limits = Schemas["SendingLimits"];

/** The allowed destinations and the daily caps of an account that sends to phone numbers. */
export function LimitsCard({ name }: { name: string }) {
  const canEdit = useCanWrite("channel");
  const saved = useResourceList("channel").data?.find((item) => item.name === name);
  const [changes, setChanges] = useState<Limits>({});
  const [, run] = useAction();
  if (!saved) return null;
  const limits: Limits = { ...saved.resource.sending_limits, ...changes };
  const save = () => {
    const resource = { ...saved.resource, sending_limits: limits };
    void run(() => changeResources([{ kind: "channel", name, resource, expected_version: saved.version }]), {
      done: t("common.saved"),
    });
  };
  return (
    <Card title={t("messaging.limits")} description={t("messaging.limits.hint")}>
      <Form onSubmit={save}>
        <ListField
          label={t("messaging.limits.allowed")}
          description={t("messaging.limits.allowed.hint")}
          value={limits.allowed_destinations}
          onChange={(prefixes) => setChanges({ ...changes, allowed_destinations: prefixes })}
          isDisabled={!canEdit}
        />
        <ListField
          label={t("messaging.limits.blocked")}
          description={t("messaging.limits.blocked.hint")}
          value={limits.blocked_destinations}
          onChange={(prefixes) => setChanges({ ...changes, blocked_destinations: prefixes })}
          isDisabled={!canEdit}
        />
        <NumberField
          label={t("messaging.limits.perDay")}
          description={t("messaging.limits.perDay.hint")}
          value={limits.messages_per_day}
          onChange={(count) => setChanges({ ...changes, messages_per_day: count })}
          isDisabled={!canEdit}
        />
        <NumberField
          label={t("messaging.limits.replies")}
          description={t("messaging.limits.replies.hint")}
          value={limits.replies_per_day}
          onChange={(count) => setChanges({ ...changes, replies_per_day: count })}
          isDisabled={!canEdit}
        />
        {canEdit && (
          <Actions>
            <Button type="submit">{t("messaging.limits.save")}</Button>
          </Actions>
        )}
      </Form>
    </Card>
  );
}
