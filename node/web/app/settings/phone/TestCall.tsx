import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Phone, PhoneCall } from "lucide-react";
import { useState } from "react";
import { ApiError, errorMessage } from "@/data";
import { FieldGroup, Hint, useCanWrite } from "@/forms";
import { isMessageKey, t } from "@/i18n";
import { Banner, Button, Card, Form, RelativeTime, TextField } from "@/ui";
import styles from "./Phone.module.css";
import { placeTestCall, useLineHealth } from "./queries";

/** The likely causes of SIP failures (RFC 3261, section 21). */
const CAUSES = [
  ["credentials", [401, 403, 407]],
  ["number", [404, 484, 604]],
  ["unanswered", [408, 480, 486, 487, 600, 603]],
  ["media", [415, 488, 606]],
] as const;

function Result({ call: { state, sip_status, audio_received, keys } }: { call: Schemas["TestCall"] }) {
  if (state === "ringing" || state === "answered")
    return <Banner icon={PhoneCall}>{t(`phoneLines.test.${state}`)}</Banner>;
  if (state === "failed") {
    const cause = CAUSES.find(([, codes]) => codes.some((code) => code === sip_status))?.[0] ?? "other";
    return (
      <Banner tone="danger" title={t("phoneLines.test.failed", { status: sip_status ?? "none" })}>
        {t(`phoneLines.test.cause.${cause}`)}
      </Banner>
    );
  }
  if (!audio_received) return <Banner tone="warning">{t("phoneLines.test.silent")}</Banner>;
  return (
    <Banner tone="success" title={t("phoneLines.test.completed")}>
      {keys && t("phoneLines.test.keys", { keys })}
    </Banner>
  );
}

function refusal(error: Error): string {
  const key = `phoneLines.test.error.${error instanceof ApiError && error.code}`;
  return isMessageKey(key) ? t(key) : errorMessage(error);
}

/** Calls a phone through a line, and shows how far the call got. */
export function TestCallCard({ name }: { name: string }) {
  const [to, setTo] = useState("");
  const place = useMutation({ mutationFn: () => placeTestCall(name, to.trim()) });
  const reported = useLineHealth(name, place.data && 1000).data?.test_call;
  // Until the bridge's next heartbeat, the health still has the previous call.
  const call = place.data && place.data.started_ms > (reported?.started_ms ?? 0) ? place.data : reported;
  if (!useCanWrite("voice_line")) return null;
  return (
    <Card title={t("phoneLines.test")} description={t("phoneLines.test.hint")}>
      <Form onSubmit={() => place.isPending || place.mutate()}>
        <FieldGroup label={t("phoneLines.test.to")}>
          <div className={styles.row}>
            <TextField aria-label={t("phoneLines.test.to")} isRequired maxLength={64} value={to} onChange={setTo} />
            <Button type="submit" icon={Phone} isPending={place.isPending}>
              {t("phoneLines.test.call")}
            </Button>
          </div>
        </FieldGroup>
      </Form>
      {place.error && <Banner tone="danger">{refusal(place.error)}</Banner>}
      {call && !place.error && !place.isPending && <Result call={call} />}
      {call && place.isIdle && (
        <Hint>
          {t("phoneLines.test.last")} <RelativeTime at={call.started_ms} />
        </Hint>
      )}
    </Card>
  );
}
