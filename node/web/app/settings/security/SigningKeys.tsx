import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Plus, Trash2 } from "lucide-react";
import { useState } from "react";
import { ApiError, api, getSession, keys, unwrap } from "@/data";
import { Actions, ItemTable, inWorkspace, Loaded, randomHex, refreshSettings, useAction } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Button, Card, IconButton, TextField } from "@/ui";
import { useSecretDialog } from "./useSecretDialog";

const SIGNING_KEYS = "/v1/admin/tenants/{tenant}/keys";

const fetchKeys = async () => (await unwrap(api.GET(SIGNING_KEYS, inWorkspace()))).keys;

/** The server names its own keys `PURPOSE.TENANT`. */
function keyName(kid: string): string {
  const name = kid.replace(`.${getSession().tenant}`, "");
  return name === kid ? kid : t("security.signing.builtIn", { name });
}

function CreateDialog({ onSecret, onClose }: { onSecret: (secret: string) => void; onClose: () => void }) {
  const [kid, setKid] = useState("");
  const [publicKey, setPublicKey] = useState("");
  async function create() {
    // The request would replace a key with this ID, and invalidate its tokens.
    if ((await fetchKeys()).some((key) => key.kid === kid)) throw new ApiError({ code: "already_exists" });
    const body: Schemas["SigningKeyRequest"] = publicKey.trim()
      ? { algorithm: "EdDSA", material: publicKey }
      : { algorithm: "HS256", material: randomHex(32) };
    await unwrap(api.PUT(`${SIGNING_KEYS}/{kid}`, { ...inWorkspace({ kid }), body }));
    if (body.algorithm === "HS256") onSecret(body.material);
    await refreshSettings();
  }
  return (
    <FormDialog title={t("security.signing.new")} submitLabel={t("common.create")} onSubmit={create} onClose={onClose}>
      <TextField
        label={t("security.signing.id")}
        description={t("security.signing.id.hint")}
        autoFocus
        isRequired
        maxLength={64}
        value={kid}
        onChange={setKid}
      />
      <TextField
        label={t("security.signing.public")}
        description={t("security.signing.public.hint")}
        placeholder="-----BEGIN PUBLIC KEY-----"
        multiline
        rows={3}
        value={publicKey}
        onChange={setPublicKey}
      />
    </FormDialog>
  );
}

/** The keys with which a workspace's own servers sign tokens for customers and agents. */
export function SigningKeys() {
  const query = useQuery({ queryKey: [...keys.settings, "signing-keys"], queryFn: fetchKeys });
  const [isCreating, setCreating] = useState(false);
  const [dialog, run] = useAction();
  const [secretDialog, showSecret] = useSecretDialog(t("security.signing.secret"));
  const remove = (kid: string) =>
    run(() => unwrap(api.DELETE(`${SIGNING_KEYS}/{kid}`, inWorkspace({ kid }))), {
      question: {
        title: t("settings.delete", { name: keyName(kid) }),
        body: t("security.signing.delete.body"),
        confirmLabel: t("common.delete"),
      },
    });
  return (
    <Card title={t("security.signing")} description={t("security.signing.hint")}>
      <Loaded query={query}>
        {(items) =>
          items.length > 0 && (
            <ItemTable
              label={t("security.signing")}
              items={items}
              rowKey={({ kid }) => kid}
              columns={[
                { label: t("security.signing.id"), cell: ({ kid }) => keyName(kid) },
                { label: t("security.signing.algorithm"), cell: ({ algorithm }) => algorithm },
                {
                  label: "",
                  cell: ({ kid }) => (
                    <IconButton
                      icon={Trash2}
                      label={t("security.signing.delete", { name: keyName(kid) })}
                      onPress={() => remove(kid)}
                    />
                  ),
                  isCompact: true,
                },
              ]}
            />
          )
        }
      </Loaded>
      <Actions>
        <Button icon={Plus} onPress={() => setCreating(true)}>
          {t("security.signing.new")}
        </Button>
      </Actions>
      {isCreating ? <CreateDialog onSecret={showSecret} onClose={() => setCreating(false)} /> : secretDialog}
      {dialog}
    </Card>
  );
}
