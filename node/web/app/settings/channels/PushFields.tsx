import { Advanced, type EditorProps, SchemaForm, SecretField } from "@/forms";
import { serverSentence, t } from "@/i18n";
import { Banner, Card, Checkbox } from "@/ui";
import { useDeliveryStatus } from "../delivery/Delivery";

const NEW_APNS = { key: "", key_id: "", team_id: "", bundle_id: "" };

/** Returns a P-256 private key in base64url. */
function generateVapidKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(32));
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replace("=", "");
}

/** The form of a push account, with a card for each service. */
export function PushFields({ form, nameField, saved }: EditorProps<"channel">) {
  const push = form.at("push");
  const [fcm, apns] = [push.at("fcm"), push.at("apns")];
  const problems = useDeliveryStatus({ source: "channels", name: saved?.name ?? "" }).data?.health?.problems;
  const problem = (code: string) => {
    const detail = serverSentence(problems?.find((one) => one.code === code)?.detail ?? "");
    return detail && <Banner tone="danger">{detail}</Banner>;
  };
  return (
    <>
      <Card title={t("schema.push")} description={t("resources.push.hint")}>
        {nameField}
        <SchemaForm schema="PushService" form={push} only={["title", "fixed_text"]} />
      </Card>
      <Card title={t("resources.push.web")}>
        <SecretField
          label={t("schema.PushService.key")}
          description={t("schema.PushService.key.hint")}
          generate={generateVapidKey}
          {...push.field("key")}
        />
        {push.value?.key && <SchemaForm schema="PushService" form={push} only={["contact"]} />}
      </Card>
      <Card title={t("resources.push.fcm")}>
        {problem("fcm_failed")}
        <Checkbox
          {...push.flag("fcm")}
          onChange={(isOn) => fcm.set(isOn ? (saved?.resource.push?.fcm ?? { service_account: "" }) : undefined)}
        >
          {t("resources.push.use", { service: "Firebase Cloud Messaging" })}
        </Checkbox>
        {fcm.value && <SchemaForm schema="FcmSettings" form={fcm} only={["service_account", "android_channel"]} />}
      </Card>
      <Card title={t("resources.push.apns")}>
        {problem("apns_failed")}
        <Checkbox
          {...push.flag("apns")}
          onChange={(isOn) => apns.set(isOn ? (saved?.resource.push?.apns ?? NEW_APNS) : undefined)}
        >
          {t("resources.push.use", { service: "Apple Push Notification service" })}
        </Checkbox>
        {apns.value && <SchemaForm schema="ApnsSettings" form={apns} only={Object.keys(NEW_APNS)} />}
      </Card>
      <Advanced>
        <SchemaForm schema="ChannelAccount" form={form} only={["channel", "paused"]} />
        <SchemaForm schema="PushService" form={push} only={["service_worker", "allowed_endpoints"]} />
        {fcm.value && <SchemaForm schema="FcmSettings" form={fcm} only={["api_url"]} />}
        {apns.value && <SchemaForm schema="ApnsSettings" form={apns} only={["api_url", "sandbox_url"]} />}
      </Advanced>
    </>
  );
}
