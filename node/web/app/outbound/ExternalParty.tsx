import type { Conversation } from "@kaiwa/sdk";
import { PhoneForwarded, X } from "lucide-react";
import { useState } from "react";
import { attempt } from "@/conversation/operations";
import { api, unwrap } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { isMessageKey, t } from "@/i18n";
import { Button, IconButton, Identifier, TextField } from "@/ui";
import { useCallerIds } from "./callerIds";
import { dialError } from "./errors";
import styles from "./Outbound.module.css";
import { canTransferOutside } from "./transfer";

const PATH = "/v1/conversations/{conversation}/external-party";

/** Adds an outside number to the user's phone call, and shows its state. */
export function ExternalParty({ call }: { call: Conversation }) {
  const { conversation, attributes = {} } = call;
  const canTransfer = canTransferOutside(call);
  const [number, setNumber] = useState<string>();
  const canDial = useCallerIds()?.some(({ line }) => line === attributes["token.telephone_line"]);
  const params = { path: { conversation } };
  const status = `dialer.status.${attributes["token.external_status"]}`;
  const connected = canTransfer ? "dialer.external.connected" : "dialer.external.conferenceConnected";
  if (!canDial || (attributes["token.dial_status"] ?? "answered") !== "answered") return null;
  return (
    <>
      {isMessageKey(status) ? (
        <div className={styles.external}>
          <div role="status">
            <Identifier>{String(attributes["token.external_number"])}</Identifier>
            <small>{t(status === "dialer.status.answered" ? connected : status)}</small>
          </div>
          <IconButton
            icon={X}
            size="sm"
            label={t("dialer.external.remove")}
            onPress={() => attempt(() => unwrap(api.DELETE(PATH, { params })))}
          />
        </div>
      ) : (
        <Button size="sm" variant="ghost" icon={PhoneForwarded} onPress={() => setNumber("")}>
          {t("dialer.external.add")}
        </Button>
      )}
      {number !== undefined && (
        <FormDialog
          title={t("dialer.external.add")}
          description={t(canTransfer ? "dialer.external.hint" : "dialer.external.conferenceHint")}
          submitLabel={t("dialer.call")}
          describeError={dialError}
          onSubmit={() => unwrap(api.PUT(PATH, { params, body: { number } }))}
          onClose={() => setNumber(undefined)}
        >
          <TextField
            autoFocus
            isRequired
            type="tel"
            maxLength={64}
            label={t("dialer.number")}
            value={number}
            onChange={setNumber}
          />
        </FormDialog>
      )}
    </>
  );
}
