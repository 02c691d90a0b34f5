import type { Schemas } from "@kaiwa/sdk";
import { Download } from "lucide-react";
import { saveFile } from "@/contacts/actions";
import { labelOf } from "@/data";
import { Actions, Advanced, editPath, FieldGroup, Hint, Loaded, SettingsPage, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, LinkButton } from "@/ui";
import wizard from "../email/Mailboxes.module.css";
import { StepList } from "../email/Steps";
import { CopyValue } from "../messaging/parts";
import { HealthCard } from "./Health";
import { installer } from "./installer";
import styles from "./Phone.module.css";
import { LIST_PATH, setupPath, useConfiguration } from "./queries";
import { TestCallCard } from "./TestCall";

const STEPS = ["connection", "install", "test"] as const;
const SCRIPT = "kaiwa-voice.sh";

export function Steps({ current }: { current: (typeof STEPS)[number] }) {
  return <StepList labels={STEPS.map((step) => t(`phoneLines.step.${step}`))} current={STEPS.indexOf(current)} />;
}

function CarrierCard({
  trunk: { address, public_address, transport = "udp", register },
}: {
  trunk: Schemas["SipTrunk"];
}) {
  const [host, sipPort] = address.split(":");
  const port = String(Number(sipPort) + (transport === "tls" ? 1 : 0));
  return (
    <Card title={t("phoneLines.install.carrier")}>
      {!register && (
        <CopyValue
          label={t("phoneLines.install.uri")}
          description={t("phoneLines.install.uri.hint")}
          value={`sip:${public_address ?? host}:${port};transport=${transport}`}
        />
      )}
      <Hint>{t("phoneLines.install.firewall", { port, protocol: transport === "udp" ? "UDP" : "TCP" })}</Hint>
    </Card>
  );
}

function Install({ name, trunk }: { name: string; trunk?: Schemas["SipTrunk"] | null }) {
  return (
    <>
      <Card title={t("phoneLines.install")} description={t("phoneLines.install.hint")}>
        <Loaded query={useConfiguration(name)}>
          {(configuration) => (
            <>
              <CopyValue
                label={t("phoneLines.install.packages")}
                description={trunk?.transport === "tls" ? t("phoneLines.install.tls") : undefined}
                value={`sudo apt install ${configuration.packages.join(" ")}`}
              />
              <FieldGroup label={t("phoneLines.install.copy")}>
                <Actions>
                  <Button icon={Download} onPress={() => saveFile(SCRIPT, new Blob([installer(configuration)]))}>
                    {t("phoneLines.install.download", { name: SCRIPT })}
                  </Button>
                </Actions>
              </FieldGroup>
              <CopyValue
                label={t("phoneLines.install.run")}
                description={t("phoneLines.install.run.hint")}
                value={`bash ${SCRIPT}`}
              />
              <Advanced title={t("phoneLines.install.files")} isLazy>
                {configuration.files.map(({ path, content }) => (
                  <Advanced key={path} title={path} isLazy>
                    <pre className={styles.file}>{content}</pre>
                  </Advanced>
                ))}
              </Advanced>
            </>
          )}
        </Loaded>
      </Card>
      {trunk && <CarrierCard trunk={trunk} />}
    </>
  );
}

/** The steps of the wizard after a line is saved. */
export function SetupPage({ name, step }: { name: string; step: "install" | "test" }) {
  const settings = editPath(LIST_PATH, name);
  const line = useResourceList("voice_line").data?.find((line) => line.name === name);
  const trunk = line?.resource.trunk;
  const isLast = step === "test";
  return (
    <SettingsPage title={labelOf("voice_line", line ?? { name })} back={LIST_PATH}>
      <Steps current={step} />
      {isLast ? (
        <>
          <HealthCard name={name} />
          <TestCallCard name={name} />
        </>
      ) : (
        <Install name={name} trunk={trunk} />
      )}
      <div className={wizard.buttons}>
        {trunk && (
          <LinkButton href={isLast ? setupPath(name, "install") : settings}>
            {t(isLast ? "phoneLines.install.open" : "phoneLines.edit")}
          </LinkButton>
        )}
        <LinkButton variant="primary" href={isLast ? settings : setupPath(name, "test")}>
          {t(isLast ? "common.done" : "common.next")}
        </LinkButton>
      </div>
    </SettingsPage>
  );
}
