import { errorMessage, keys, type Module, queryClient, useHiddenModules } from "@/data";
import { t } from "@/i18n";
import styles from "@/navigation/AreaLayout.module.css";
import { Banner, Button, toast } from "@/ui";
import { useCanWrite } from "./permissions";
import { changeResources, fetchResourceList } from "./resources";

const NAME = "default";

/** Shows or hides a module for the whole workspace, and reports a failure in a toast. */
export async function setModule(module: Module, isShown: boolean): Promise<void> {
  try {
    const saved = (await fetchResourceList("modules")).find(({ name }) => name === NAME);
    const resource = { ...saved?.resource, [module]: isShown };
    await changeResources([{ kind: "modules", name: NAME, resource, expected_version: saved?.version ?? 0 }]);
    await queryClient.invalidateQueries({ queryKey: keys.directory });
  } catch (error) {
    toast.error(errorMessage(error));
  }
}

/** Offers to turn on the module of a page that was reached by a search or a link. */
export function ModuleNotice({ module }: { module: Module | undefined }) {
  const hidden = useHiddenModules();
  if (!useCanWrite("modules") || !module || !hidden?.includes(module)) return null;
  const action = (
    <Button size="sm" onPress={() => setModule(module, true)}>
      {t("settings.module.turnOn")}
    </Button>
  );
  return (
    <Banner className={styles.notice} action={action}>
      {t("settings.module.hidden", { name: t(`settings.module.${module}`) })}
    </Banner>
  );
}
