import { attempt } from "@/conversation/operations";
import { Advanced, type EditorProps, Excerpt, ListField, ResourcePage, usePageLocation } from "@/forms";
import { locale, t } from "@/i18n";
import { OutboundFields } from "@/outbound/OutboundFields";
import { Banner, Card, LinkButton } from "@/ui";
import { formatPhone } from "@/ui/phone";
import { ensureQueue } from "../email/queries";
import { IncomingCard, RecordingCard, SpeechCard, VoicemailCard } from "./CallCards";
import { CarrierFields, MachineFields, NEW_TRUNK, NumberFields } from "./ConnectionFields";
import { HealthCard, LineBadge } from "./Health";
import { setupPath } from "./queries";
import { SetupPage, Steps } from "./SetupPage";
import { TestCallCard } from "./TestCall";

/** The first step of the wizard. */
function NewLine({ form, nameField }: EditorProps<"voice_line">) {
  return (
    <>
      <Steps current="connection" />
      <Card>
        {nameField}
        <NumberFields form={form} />
        <ListField
          label={t("phoneLines.destinations")}
          description={t("phoneLines.destinations.hint")}
          {...form.field("allowed_destinations")}
        />
      </Card>
      <Card title={t("phoneLines.carrier")} description={t("phoneLines.carrier.hint")}>
        <CarrierFields form={form} />
      </Card>
      <Card title={t("phoneLines.machine")} description={t("phoneLines.machine.hint")}>
        <MachineFields form={form} />
      </Card>
    </>
  );
}

function LineSettings({ form, name, nameField, saved }: EditorProps<"voice_line">) {
  const install = (
    <LinkButton size="sm" href={setupPath(name, "install")}>
      {t("phoneLines.install.open")}
    </LinkButton>
  );
  return (
    <>
      <Card>{nameField}</Card>
      <IncomingCard form={form} />
      <SpeechCard form={form} />
      <VoicemailCard form={form} />
      <RecordingCard form={form} />
      <OutboundFields form={form} />
      <Advanced title={t("phoneLines.connection")}>
        {saved?.resource.trunk && <Banner action={install}>{t("phoneLines.reinstall")}</Banner>}
        <NumberFields form={form} />
        <CarrierFields form={form} />
        <MachineFields form={form} />
        <ListField
          label={t("schema.sip_headers")}
          description={t("phoneLines.headers.hint")}
          {...form.field("sip_headers")}
        />
      </Advanced>
    </>
  );
}

/** The list of lines, `new`, and `edit?name=NAME`, where `&setup=STEP` continues the wizard. */
export function PhoneLinesPage() {
  const { search } = usePageLocation();
  const [name, step] = [search.get("name"), search.get("setup")];
  if (name && (step === "install" || step === "test")) return <SetupPage key={step} name={name} step={step} />;
  return (
    <ResourcePage
      kind="voice_line"
      newLabel={t("phoneLines.new")}
      emptyHint={t("phoneLines.empty")}
      initial={{ trunk: NEW_TRUNK, country: new Intl.Locale(locale).maximize().region }}
      columns={[
        {
          label: t("phoneLines.number"),
          cell: ({ resource: { trunk } }) => <Excerpt>{trunk?.number ? formatPhone(trunk.number) : "–"}</Excerpt>,
          isSecondary: true,
        },
        { label: t("phoneLines.health"), cell: ({ name }) => <LineBadge name={name} /> },
      ]}
      validate={({ secret, trunk, voicemail, speak_with }) => ({
        "/secret": !secret && t("settings.required"),
        "/trunk/carrier_networks": trunk?.carrier_networks.length === 0 && t("settings.required"),
        "/voicemail/greeting": Boolean(voicemail?.greeting) && !speak_with && t("phoneLines.greeting.remove"),
      })}
      afterSave={() => attempt(ensureQueue)}
      createdPath={(name, { trunk }) => setupPath(name, trunk ? "install" : "test")}
      deleteEffect={() => t("phoneLines.delete")}
      aside={({ saved }) =>
        saved && (
          <>
            <HealthCard name={saved.name} />
            <TestCallCard name={saved.name} />
          </>
        )
      }
    >
      {(editor) => (editor.saved ? <LineSettings {...editor} /> : <NewLine {...editor} />)}
    </ResourcePage>
  );
}
