import type { Permission, Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Ellipsis, Plus } from "lucide-react";
import { useState } from "react";
import { api, displayName, keys, namedChoices, unwrap, useCan, useDirectory } from "@/data";
import {
  ChoicesField,
  CopyField,
  deriveName,
  displayNameError,
  Excerpt,
  FieldRow,
  ItemTable,
  inWorkspace,
  Loaded,
  nameCreated,
  RenameDialog,
  refreshSettings,
  SettingsPage,
  useAction,
  usePageLocation,
  useResourceList,
} from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import {
  Badge,
  Button,
  EmptyState,
  formatDate,
  IconButton,
  Menu,
  MenuItem,
  MenuTrigger,
  RelativeTime,
  Select,
  TextField,
} from "@/ui";
import { PermissionsField, permissionLabel } from "../people/access";
import { AuditHistory } from "../privacy/AuditHistory";
import { RevealDialog } from "./RevealDialog";
import { SigningKeys } from "./SigningKeys";
import { useSecretDialog } from "./useSecretDialog";

const API_KEYS = "/v1/admin/tenants/{tenant}/api-keys";
const ACTIONS = ["create_api_key", "rotate_api_key", "revoke_api_key", "put_key", "remove_key"];
const DAY_MS = 86_400_000;

type ApiKey = Schemas["ApiKeySummary"];

interface KeyDialogProps {
  onIssued: (issued: Schemas["IssuedApiKey"]) => Promise<void>;
  onClose: () => void;
}

const labelOf = ({ name }: ApiKey) => displayName("api_key", name);
const inDays = (count: number) => t("security.inDays", { count });
const hasExpired = ({ expires_at_ms }: ApiKey) => expires_at_ms != null && expires_at_ms <= Date.now();

function CreateDialog({ others, onIssued, onClose }: KeyDialogProps & { others: ApiKey[] }) {
  const [name, setName] = useState("");
  const [scopes, setScopes] = useState<Permission[]>([]);
  const [teams, setTeams] = useState<string[]>([]);
  const [days, setDays] = useState(90);
  const limiting =
    useResourceList("team", { enabled: useCan("members:read") }).data?.filter(({ resource }) => resource.queues) ?? [];
  async function create() {
    const taken = others.map((other) => other.name);
    const id = deriveName("api_key", name.trim(), taken);
    // This comes first, because nothing may fail between creating the secret and showing it.
    await nameCreated("api_key", id, name.trim());
    const body = { name: id, scopes, teams, expires_at_ms: days ? Date.now() + days * DAY_MS : null };
    return unwrap(api.POST(API_KEYS, { ...inWorkspace(), body })).then(onIssued);
  }
  return (
    <FormDialog
      size="lg"
      title={t("security.key.new")}
      description={t("security.key.new.hint")}
      submitLabel={t("common.create")}
      isDisabled={!scopes.length}
      onSubmit={create}
      onClose={onClose}
    >
      <FieldRow>
        <TextField
          label={t("common.name")}
          autoFocus
          isRequired
          maxLength={64}
          autoComplete="off"
          validate={(text) => displayNameError("api_key", text, others)}
          value={name}
          onChange={setName}
        />
        <Select
          label={t("security.expires")}
          items={[30, 90, 365, 0].map((id) => ({ id, label: id ? inDays(id) : t("security.never") }))}
          value={days}
          onChange={setDays}
        />
      </FieldRow>
      <PermissionsField value={scopes} onChange={setScopes} />
      {limiting.length > 0 && (
        <ChoicesField
          label={t("security.key.teams")}
          placeholder={t("people.team.unlimited")}
          items={namedChoices("team", limiting)}
          value={teams}
          onChange={setTeams}
        />
      )}
    </FormDialog>
  );
}

function RotateDialog({ apiKey, onIssued, onClose }: KeyDialogProps & { apiKey: ApiKey }) {
  const [hours, setHours] = useState(1);
  const items = [
    { id: 0, label: t("security.immediately") },
    { id: 1, label: t("security.inHour") },
    ...[1, 7].map((days) => ({ id: days * 24, label: inDays(days) })),
  ];
  const rotate = () =>
    unwrap(
      api.POST(`${API_KEYS}/{api_key}/rotate`, {
        ...inWorkspace({ api_key: apiKey.id }),
        body: { grace_period_s: hours * 3600 },
      }),
    ).then(onIssued);
  return (
    <FormDialog
      title={t("security.rotate.title", { name: labelOf(apiKey) })}
      submitLabel={t("security.rotate")}
      onSubmit={rotate}
      onClose={onClose}
    >
      <Select label={t("security.rotate.grace")} items={items} value={hours} onChange={setHours} />
    </FormDialog>
  );
}

function ConnectionDialog({ apiKey, onClose }: { apiKey: ApiKey; onClose: () => void }) {
  return (
    <RevealDialog title={t("security.key.connect")} onClose={onClose}>
      <CopyField label={t("schema.token_url")} value={`${location.origin}/oauth/token`} />
      <CopyField label={t("schema.client_id")} value={apiKey.id} description={t("security.key.clientId.hint")} />
      <CopyField
        label={t("security.key.mcp")}
        value={`${location.origin}/mcp`}
        description={t("security.key.mcp.hint")}
      />
    </RevealDialog>
  );
}

function Expiry({ apiKey }: { apiKey: ApiKey }) {
  if (hasExpired(apiKey)) return <Badge tone="danger">{t("security.expired")}</Badge>;
  return apiKey.expires_at_ms ? formatDate(apiKey.expires_at_ms) : t("security.never");
}

export function ApiKeysPage() {
  const { title, icon } = usePageLocation();
  const query = useQuery({
    queryKey: [...keys.settings, "api-keys"],
    queryFn: () => unwrap(api.GET(API_KEYS, inWorkspace())),
    staleTime: 0,
  });
  const all = query.data?.api_keys ?? [];
  useDirectory();
  const [editing, setEditing] = useState<ApiKey | "new">();
  const [renaming, setRenaming] = useState<ApiKey>();
  const [connecting, setConnecting] = useState<ApiKey>();
  const [dialog, run] = useAction();
  const [secretDialog, showSecret] = useSecretDialog(t("security.key"));
  const dialogProps: KeyDialogProps = {
    onClose: () => setEditing(undefined),
    async onIssued({ secret }) {
      showSecret(secret);
      await refreshSettings();
    },
  };
  const revoke = (key: ApiKey) =>
    run(() => unwrap(api.DELETE(`${API_KEYS}/{api_key}`, inWorkspace({ api_key: key.id }))), {
      question: {
        title: t("security.revoke.title", { name: labelOf(key) }),
        body: t("security.revoke.body"),
        confirmLabel: t("security.revoke"),
      },
      done: t("security.revoke.done"),
    });
  const menu = (key: ApiKey) => (
    <MenuTrigger>
      <IconButton icon={Ellipsis} label={t("security.key.actions", { name: labelOf(key) })} />
      <Menu placement="bottom end">
        {!hasExpired(key) && <MenuItem onAction={() => setConnecting(key)}>{t("security.key.connect")}</MenuItem>}
        {!hasExpired(key) && <MenuItem onAction={() => setEditing(key)}>{t("security.rotate")}</MenuItem>}
        <MenuItem onAction={() => setRenaming(key)}>{t("settings.rename")}</MenuItem>
        <MenuItem isDanger onAction={() => revoke(key)}>
          {t("security.revoke")}
        </MenuItem>
      </Menu>
    </MenuTrigger>
  );
  return (
    <SettingsPage
      actions={
        <>
          <AuditHistory
            filter={({ action, name }) => ACTIONS.includes(action) || String(name).startsWith("api_key/")}
          />
          <Button variant="primary" icon={Plus} onPress={() => setEditing("new")}>
            {t("security.key.new")}
          </Button>
        </>
      }
    >
      <Loaded query={query}>
        {({ api_keys }) => (
          <ItemTable
            label={title}
            items={api_keys}
            rowKey={({ id }) => id}
            empty={<EmptyState icon={icon} title={t("security.key.none")} description={t("security.key.none.hint")} />}
            columns={[
              {
                label: t("common.name"),
                cell: (key) => (
                  <>
                    {labelOf(key)}
                    <Excerpt>…{key.last_four}</Excerpt>
                  </>
                ),
              },
              {
                label: t("people.permissions"),
                cell: (key) => (
                  <>
                    {key.scopes.map(permissionLabel).join(" · ")}
                    <Excerpt>{key.teams.map((team) => displayName("team", team)).join(", ")}</Excerpt>
                  </>
                ),
                isSecondary: true,
              },
              {
                label: t("security.lastUsed"),
                cell: ({ last_used_at_ms: at }) => (at ? <RelativeTime at={at} /> : t("security.never")),
                isSecondary: true,
                isCompact: true,
              },
              { label: t("security.expires"), cell: (key) => <Expiry apiKey={key} />, isCompact: true },
              { label: "", cell: menu, isCompact: true },
            ]}
          />
        )}
      </Loaded>
      <SigningKeys />
      {editing === "new" ? (
        <CreateDialog {...dialogProps} others={all} />
      ) : (
        editing && <RotateDialog {...dialogProps} apiKey={editing} />
      )}
      {renaming && (
        <RenameDialog
          kind="api_key"
          name={renaming.name}
          value={labelOf(renaming)}
          others={all}
          onClose={() => setRenaming(undefined)}
        />
      )}
      {connecting && <ConnectionDialog apiKey={connecting} onClose={() => setConnecting(undefined)} />}
      {!editing && secretDialog}
      {dialog}
    </SettingsPage>
  );
}
