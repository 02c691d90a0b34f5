import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useBlocker } from "@tanstack/react-router";
import { useState } from "react";
import { api, errorMessage, unwrap, useCan } from "@/data";
import { ImageField, inWorkspace, Loaded } from "@/forms";
import { t } from "@/i18n";
import { Card, Form, TextField, toast } from "@/ui";

type Changes = Schemas["AgentProfileUpdate"];

/** Edits the name and picture under which an agent or a bot appears to customers. */
export function PublicProfileCard({ agent, isOwn }: { agent: string; isOwn?: boolean }) {
  const canEdit = useCan("members:write") || isOwn;
  const client = useQueryClient();
  const queryKey = ["agent-profile", agent];
  const query = useQuery({
    queryKey,
    queryFn: () => unwrap(api.GET("/v1/agents/{agent}/profile", { params: { path: { agent } } })),
  });
  const [name, setName] = useState<string>();
  const { mutate, isPending, variables } = useMutation({
    // The name and the photo are saved in turn, so that the last response has both.
    scope: { id: `agent-profile:${agent}` },
    mutationFn: (body: Changes) =>
      isOwn
        ? unwrap(api.PATCH("/v1/me/profile", { body }))
        : unwrap(api.PATCH("/v1/admin/tenants/{tenant}/agents/{agent}/profile", { ...inWorkspace({ agent }), body })),
    onSuccess(profile, changes) {
      client.setQueryData(queryKey, profile);
      setName((typed) => (typed === changes.display_name ? undefined : typed));
      toast.success(t("settings.profile.saved"));
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  function saveName() {
    if (name !== undefined && !(isPending && variables?.display_name === name)) mutate({ display_name: name });
  }
  // The browser's Back button leaves the field without a blur, and a reload must ask first.
  useBlocker({
    disabled: name === undefined,
    shouldBlockFn() {
      saveName();
      return false;
    },
  });
  return (
    <Card title={t("settings.profile")} description={t("settings.profile.hint")}>
      <Loaded query={query}>
        {(profile) => (
          <Form onSubmit={saveName}>
            <ImageField
              isPortrait
              label={t("settings.profile.photo")}
              isDisabled={!canEdit}
              value={profile.avatar_url}
              onChange={(avatar = "") => mutate({ avatar })}
            />
            <TextField
              label={t("settings.profile.name")}
              maxLength={64}
              isReadOnly={!canEdit}
              value={name ?? profile.name ?? ""}
              description={canEdit ? t("settings.profile.name.hint") : undefined}
              onChange={setName}
              onBlur={saveName}
            />
          </Form>
        )}
      </Loaded>
    </Card>
  );
}
