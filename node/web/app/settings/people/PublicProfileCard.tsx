import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { api, errorMessage, unwrap, useCan } from "@/data";
import { Actions, ImageField, inWorkspace, Loaded } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, Form, TextField, toast } from "@/ui";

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
  const { mutate, isPending } = useMutation({
    mutationFn: (body: Changes) =>
      isOwn
        ? unwrap(api.PATCH("/v1/me/profile", { body }))
        : unwrap(api.PATCH("/v1/admin/tenants/{tenant}/agents/{agent}/profile", { ...inWorkspace({ agent }), body })),
    onSuccess(profile, changes) {
      client.setQueryData(queryKey, profile);
      if ("display_name" in changes) setName(undefined);
      toast.success(t("settings.profile.saved"));
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  return (
    <Card title={t("settings.profile")} description={t("settings.profile.hint")}>
      <Loaded query={query}>
        {(profile) => (
          <Form onSubmit={() => mutate({ display_name: name })}>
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
              onChange={setName}
            />
            {name !== undefined && (
              <Actions>
                <Button type="submit" isPending={isPending}>
                  {t("settings.profile.save")}
                </Button>
              </Actions>
            )}
          </Form>
        )}
      </Loaded>
    </Card>
  );
}
