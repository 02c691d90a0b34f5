import { Rocket } from "lucide-react";
import { useEffect } from "react";
import { useSession } from "@/data";
import { t } from "@/i18n";
import { LinkButton } from "@/ui";
import { STEPS, useProgress } from "./progress";
import { useSetupHidden } from "./visibility";

function ProgressLink({ tenant }: { tenant: string }) {
  const done = useProgress().data?.done.length;
  useEffect(() => {
    if (done === STEPS.length) useSetupHidden.setState({ [tenant]: true });
  }, [done, tenant]);
  if (done === undefined || done === STEPS.length) return null;
  return (
    <LinkButton href="/settings/get-started" size="sm" icon={Rocket}>
      {t("shell.finishSetup", { done, total: STEPS.length })}
    </LinkButton>
  );
}

/** The top bar's link to the checklist. It makes no more requests once the checklist is complete or hidden. */
export function SetupLink() {
  const { tenant } = useSession();
  return useSetupHidden((hidden) => hidden[tenant]) ? null : <ProgressLink tenant={tenant} />;
}
