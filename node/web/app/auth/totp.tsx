import type { Schemas } from "@kaiwa/sdk";
import { Copy, Download } from "lucide-react";
import { t } from "@/i18n";
import { Button, CopyButton, copyText, LinkButton } from "@/ui";
import { CodeField } from "./fields";
import styles from "./totp.module.css";

export function RecoveryCodes({ codes }: { codes: string[] }) {
  const text = `${codes.join("\n")}\n`;
  return (
    <>
      <ul className={styles.codes}>
        {codes.map((code) => (
          <li key={code}>{code}</li>
        ))}
      </ul>
      <div className={styles.buttons}>
        <LinkButton
          icon={Download}
          href={`data:text/plain,${encodeURIComponent(text)}`}
          download="kaiwa-recovery-codes.txt"
        >
          {t("common.download")}
        </LinkButton>
        <Button icon={Copy} onPress={() => copyText(text)}>
          {t("common.copy")}
        </Button>
      </div>
    </>
  );
}

export function Enrollment({ qr_svg, secret }: Schemas["TotpEnrollment"]) {
  return (
    <>
      <img className={styles.qr} alt={t("account.qr")} src={`data:image/svg+xml,${encodeURIComponent(qr_svg)}`} />
      <div>
        <p className={styles.detail}>{t("account.enterKey")}</p>
        <div className={styles.secret}>
          <code>{secret.replace(/.{4}(?=.)/g, "$& ")}</code>
          <CopyButton text={secret} />
        </div>
      </div>
      <CodeField />
    </>
  );
}
