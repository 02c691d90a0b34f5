import { useMutation } from "@tanstack/react-query";
import { type Module, useHiddenModules } from "@/data";
import { Hint, SettingsPage, setModule, useCanWrite } from "@/forms";
import { t } from "@/i18n";
import { Card, SkeletonRows, Switch } from "@/ui";

const MODULES: Module[] = ["phone", "outbound", "workforce", "quality"];

function ModuleSwitch({ module, isShown }: { module: Module; isShown: boolean }) {
  const { mutate, isPending, variables } = useMutation({
    mutationFn: (next: boolean) => setModule(module, next),
    // All switches change one resource, so they take turns.
    scope: { id: "modules" },
  });
  return (
    <Switch
      description={t(`settings.module.${module}.hint`)}
      isDisabled={!useCanWrite("modules")}
      isSelected={isPending ? variables : isShown}
      onChange={(next) => mutate(next)}
    >
      {t(`settings.module.${module}`)}
    </Switch>
  );
}

export function ModuleSwitches() {
  const hidden = useHiddenModules();
  if (!hidden) return <SkeletonRows count={MODULES.length} />;
  return MODULES.map((module) => <ModuleSwitch key={module} module={module} isShown={!hidden.includes(module)} />);
}

export function ModulesPage() {
  return (
    <SettingsPage>
      <Card>
        <ModuleSwitches />
      </Card>
      <Hint>{t("settings.module.effect")}</Hint>
    </SettingsPage>
  );
}
