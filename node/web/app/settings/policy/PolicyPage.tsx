import { useMutation, useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Ellipsis, Pencil, Trash2 } from "lucide-react";
import { type ComponentProps, useEffect, useState } from "react";
import { queryClient } from "@/data";
import {
  DeleteDialog,
  type FormStatus,
  Hint,
  History,
  type Impact,
  Loaded,
  RenameDialog,
  type RenameProps,
  SettingsForm,
  SettingsPage,
  type Target,
  useConfirm,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { Badge, IconButton, Menu, MenuItem, MenuTrigger } from "@/ui";
import { Changes } from "./Changes";
import { setDraft, usePolicyDraft } from "./draft";
import { POLICY_PATHS, SIMULATION_PATH, subjectAt, subjectsOf } from "./model";
import { fetchPolicyVersions, policyQuery, VERSIONS_KEY, versionQuery } from "./queries";
import { ReviewDialog } from "./ReviewDialog";
import { prepareReview } from "./review";

const keepsDraft = (pathname: string) =>
  [...Object.values(POLICY_PATHS), SIMULATION_PATH].some((path) => `${pathname}/`.startsWith(`${path}/`));

function VersionChanges({ version, since }: { version: number; since: number }) {
  const before = useQuery(versionQuery(since));
  const after = useQuery(versionQuery(version));
  return (
    <Loaded query={before}>
      {(before) => <Loaded query={after}>{(after) => <Changes before={before} after={after} />}</Loaded>}
    </Loaded>
  );
}

/** A page that edits the draft. It adds the history, the save bar and the review, and renders its children once loaded. */
export function PolicyPage({ actions, aside, children, ...page }: ComponentProps<typeof SettingsPage>) {
  const { query, policy, form, canEdit, isLoaded, isDirty, failure } = usePolicyDraft();
  const review = useMutation({ mutationFn: prepareReview });
  const [dialog, ask] = useConfirm();

  async function revert({ version }: { version: number }) {
    const question = { title: t("policy.revert"), body: t("policy.revert.hint"), confirmLabel: t("settings.discard") };
    if (isDirty && !(await ask(question))) return;
    const latest = await queryClient.fetchQuery({ ...policyQuery, staleTime: 0 });
    setDraft({ base: latest.policy, policy: await queryClient.fetchQuery(versionQuery(version)) });
    review.mutate({});
  }

  const status: FormStatus = {
    canEdit,
    isDirty,
    failure,
    isNew: false,
    isPending: review.isPending,
    // The field may be on another page, so the bar names its queue or rule.
    errors: form.errors.slice(0, 2).map(({ pointer, detail }) => ({
      pointer: "",
      detail: [subjectAt(subjectsOf(policy), pointer)?.title, detail].filter(Boolean).join(": "),
    })),
    submit: async (options) => review.mutate(options),
    discard: () => setDraft(undefined),
  };
  const header = isLoaded && (
    <>
      {!canEdit && page.back && <Badge>{t("settings.readOnly")}</Badge>}
      <History
        queryKey={VERSIONS_KEY}
        load={fetchPolicyVersions}
        renderChanges={({ version }, previous) =>
          previous || version === 1 ? (
            <VersionChanges version={version} since={previous?.version ?? 0} />
          ) : (
            <Hint>{t("policy.oldest")}</Hint>
          )
        }
        onRevert={canEdit ? revert : undefined}
      />
      {actions}
    </>
  );
  return (
    <SettingsPage {...page} actions={header} aside={isLoaded && aside}>
      <Loaded query={query}>
        {() => (
          <SettingsForm form={status} bar={{ saveLabel: t("policy.review"), keepsDraft }}>
            {children}
          </SettingsForm>
        )}
      </Loaded>
      {review.data && <ReviewDialog review={review.data} onClose={review.reset} onStale={() => review.mutate({})} />}
      {dialog}
    </SettingsPage>
  );
}

/** Returns to the list when the item in the URL is not in the draft, for example after Discard. */
export function BackToList() {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  useEffect(() => void navigate({ href: base, replace: true }), [base, navigate]);
  return null;
}

interface DeleteMenuProps {
  name: string;
  /** What the deletion does once it is published. */
  effect: string;
  /** Omitted for an item that was never published. */
  target?: Target;
  /** The parts of the draft that refer to the item. */
  usedBy?: Impact[];
  onDelete: () => void;
  /** Adds Rename to the menu. */
  rename?: RenameProps;
}

/** Deletes an item from the draft, after saying what that affects. */
export function DeleteMenu({ name, effect, target, usedBy, onDelete, rename }: DeleteMenuProps) {
  const [isRenaming, setRenaming] = useState(false);
  const [isAsking, setAsking] = useState(false);
  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          {rename && (
            <MenuItem icon={Pencil} onAction={() => setRenaming(true)}>
              {t("settings.rename")}
            </MenuItem>
          )}
          <MenuItem isDanger icon={Trash2} onAction={() => setAsking(true)}>
            {t("common.delete")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {rename && isRenaming && <RenameDialog {...rename} onClose={() => setRenaming(false)} />}
      {isAsking && (
        <DeleteDialog
          title={t("settings.delete", { name })}
          target={target}
          known={usedBy}
          onDelete={onDelete}
          onClose={() => setAsking(false)}
        >
          {t("policy.delete", { effect })}
        </DeleteDialog>
      )}
    </>
  );
}
