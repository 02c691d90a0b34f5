import type { Schemas } from "@kaiwa/sdk";
import { ListField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox } from "@/ui";
import { isSelector } from "../../../sdk/cobrowse/elements";

type Cobrowse = Schemas["Widget"]["cobrowse"];

/** Returns an error for each list that has an invalid selector, by JSON pointer. */
export function cobrowseErrors(cobrowse: Cobrowse) {
  function errorIn(selectors: string[] = []) {
    const selector = selectors.find((one) => !isSelector(one));
    return selector !== undefined && t("widgets.cobrowse.invalid", { selector });
  }
  return { "/cobrowse/allow": errorIn(cobrowse?.allow), "/cobrowse/block": errorIn(cobrowse?.block) };
}

export function CobrowseCard({ cobrowse }: { cobrowse: Scope<Cobrowse> }) {
  return (
    <Card title={t("widgets.cobrowse")} description={t("widgets.cobrowse.hint")}>
      <Checkbox
        isDisabled={!cobrowse.canEdit}
        isSelected={Boolean(cobrowse.value)}
        onChange={(isOn) => cobrowse.set(isOn ? {} : undefined)}
      >
        {t("widgets.cobrowse.enable")}
      </Checkbox>
      {cobrowse.value &&
        (["allow", "block", "asset_origins"] as const).map((key) => (
          <ListField
            key={key}
            label={t(`widgets.cobrowse.${key}`)}
            description={t(`widgets.cobrowse.${key}.hint`)}
            {...cobrowse.field(key)}
          />
        ))}
    </Card>
  );
}
