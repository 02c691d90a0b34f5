import { ChoiceField, type OneProps } from "./ChoiceField";

export const BROWSER_ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone;
const ZONES = [...new Set([BROWSER_ZONE, "UTC", ...Intl.supportedValuesOf("timeZone")])].map((id) => ({
  id,
  label: id.replaceAll("_", " "),
}));

/** Chooses an IANA zone. Other names can be typed, because browsers list some under old ones, such as Asia/Calcutta. */
export function TimeZoneField(props: OneProps) {
  return <ChoiceField {...props} allowsCustom items={ZONES} value={props.value || "UTC"} />;
}
