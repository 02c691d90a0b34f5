import { useMutation, useQuery } from "@tanstack/react-query";
import { errorMessage } from "@/data";
import { Loaded, SettingsPage, useCanWrite } from "@/forms";
import { t } from "@/i18n";
import { Card, Switch, toast } from "@/ui";
import { type StaffPolicy, setStaffPolicy, staffPolicyQuery } from "./queries";

interface PolicySwitchProps {
  policy: StaffPolicy;
  field: keyof StaffPolicy;
  label: string;
  description: string;
}

function PolicySwitch({ policy, field, label, description }: PolicySwitchProps) {
  const { mutate, isPending, variables } = useMutation({
    mutationFn: (next: boolean) => setStaffPolicy({ [field]: next }),
    onError: (error) => toast.error(errorMessage(error)),
    // All switches change one resource, so they take turns.
    scope: { id: "staff_policy" },
  });
  return (
    <Switch
      description={description}
      isDisabled={!useCanWrite("staff_policy")}
      isSelected={isPending ? variables : policy[field]}
      onChange={(next) => mutate(next)}
    >
      {label}
    </Switch>
  );
}

/** The role of new people, what supervisors may change, and what notifications may send. Each change is saved at once. */
export function StaffPolicyPage() {
  const query = useQuery(staffPolicyQuery);
  return (
    <SettingsPage>
      <Loaded query={query}>
        {(policy) => (
          <>
            <Card title={t("people.policy.newPeople")}>
              <PolicySwitch
                policy={policy}
                field="shared_inbox"
                label={t("people.policy.shared")}
                description={t("people.policy.shared.hint")}
              />
            </Card>
            <Card title={t("people.policy.supervisors")}>
              <PolicySwitch
                policy={policy}
                field="supervisors_edit_agents"
                label={t("people.policy.editAgents")}
                description={t("people.policy.editAgents.hint")}
              />
            </Card>
            <Card title={t("people.policy.outside")}>
              <PolicySwitch
                policy={policy}
                field="notification_emails"
                label={t("people.policy.emails")}
                description={t("people.policy.emails.hint")}
              />
              <PolicySwitch
                policy={policy}
                field="notification_content"
                label={t("people.policy.content")}
                description={t("people.policy.content.hint")}
              />
            </Card>
          </>
        )}
      </Loaded>
    </SettingsPage>
  );
}
