import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { ApiError, api, errorMessage, unwrap, useCan, useDirectory } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { Actions, Advanced, CopyField, Hint, type Item, inWorkspace } from "@/settings/kit";
import { Banner, Button, Card, Form, humanize, TextField } from "@/ui";

const shellQuote = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;

/** Sends a saved campaign to one recipient. A list can take days to send, so it is left to the command line. */
export function SendCard({ campaign: { name, resource }, isDirty }: { campaign: Item<"campaign">; isDirty: boolean }) {
  const workspace = useDirectory().data?.workspace ?? "";
  const canSend = useCan("campaigns:send");
  const [address, setAddress] = useState("");
  const [values, setValues] = useState<Record<string, string>>({});
  const variables = [...new Set(`${resource.subject} ${resource.text}`.match(/(?<=\{\{-?\s*)\w+/g))];
  const send = useMutation({
    mutationFn: (address: string) =>
      unwrap(
        api.POST("/v1/admin/tenants/{tenant}/campaigns/{campaign}/messages", {
          ...inWorkspace({ campaign: name }),
          body: { address, values },
        }),
      ),
    onSuccess: () => setAddress(""),
  });
  if (!canSend) return null;
  const refusal = send.error instanceof ApiError ? `outbound.refused.${send.error.code}` : "";
  return (
    <Card title={t("outbound.send")} description={t("outbound.send.hint")}>
      <Form onSubmit={() => send.mutate(address.trim())}>
        <TextField isRequired label={t("outbound.send.address")} value={address} onChange={setAddress} />
        {variables.map((variable) => (
          <TextField
            key={variable}
            label={humanize(variable)}
            value={values[variable] ?? ""}
            onChange={(text) => setValues({ ...values, [variable]: text })}
          />
        ))}
        <Actions>
          <Button type="submit" isDisabled={isDirty} isPending={send.isPending}>
            {t("outbound.send.submit")}
          </Button>
          {isDirty && <Hint>{t("outbound.send.saveFirst")}</Hint>}
        </Actions>
      </Form>
      {send.isSuccess && <Banner tone="success">{t("outbound.send.done", { address: send.variables })}</Banner>}
      {send.error && <Banner tone="danger">{isMessageKey(refusal) ? t(refusal) : errorMessage(send.error)}</Banner>}
      <Advanced title={t("outbound.send.list")}>
        <CopyField
          label={t("outbound.send.command")}
          description={t("outbound.send.command.hint", { columns: ["address", ...variables].join(", ") })}
          value={`kaiwa campaign ${shellQuote(workspace)} ${shellQuote(name)} recipients.csv`}
        />
      </Advanced>
    </Card>
  );
}
