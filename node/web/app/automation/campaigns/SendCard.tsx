import { useMutation } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import { unwrap, useCan, useDirectory } from "@/data";
import { Actions, Advanced, CopyField, Hint, type Item } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, Form, humanize, TextField } from "@/ui";
import { ListDialog } from "./ListDialog";
import { postMessage, refusalOf } from "./sending";

const shellQuote = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;

/** Sends a saved campaign to a list or to one recipient. */
export function SendCard({ campaign: { name, resource }, isDirty }: { campaign: Item<"campaign">; isDirty: boolean }) {
  const workspace = useDirectory().data?.workspace ?? "";
  const canSend = useCan("campaigns:send");
  const [address, setAddress] = useState("");
  const [values, setValues] = useState<Record<string, string>>({});
  const [isListOpen, setListOpen] = useState(false);
  const variables = useMemo(() => {
    const texts = [resource.subject, resource.text, ...Object.values(resource.template?.values ?? {})];
    return [...new Set(texts.join(" ").match(/(?<=\{\{-?\s*)\w+/g))];
  }, [resource]);
  const send = useMutation({
    mutationFn: (address: string) => unwrap(postMessage(name, { address, values })),
    onSuccess: () => setAddress(""),
  });
  if (!canSend) return null;
  return (
    <>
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
        {send.error && (
          <Banner tone="danger" title={t("outbound.list.failed")}>
            {refusalOf(send.error)}
          </Banner>
        )}
      </Card>
      <Card title={t("outbound.send.list")} description={t("outbound.send.list.hint")}>
        <Actions>
          <Button isDisabled={isDirty} onPress={() => setListOpen(true)}>
            {t("outbound.list.open")}
          </Button>
        </Actions>
        <Advanced title={t("outbound.send.cli")}>
          <CopyField
            label={t("outbound.send.command")}
            description={t("outbound.send.command.hint", { columns: ["address", ...variables].join(", ") })}
            value={`kaiwa campaign ${shellQuote(workspace)} ${shellQuote(name)} recipients.csv`}
          />
        </Advanced>
      </Card>
      <ListDialog campaign={name} variables={variables} isOpen={isListOpen} onClose={() => setListOpen(false)} />
    </>
  );
}
