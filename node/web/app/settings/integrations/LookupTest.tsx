import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { ApiError, api, errorMessage, findConversation, unwrap } from "@/data";
import { Actions, Hint, NumberField } from "@/forms";
import { serverSentence, t } from "@/i18n";
import { Banner, Button, Card, Form } from "@/ui";

/** Runs the saved lookup for the customer of a conversation. */
export function LookupTest({ name }: { name: string }) {
  const [number, setNumber] = useState<number>();
  const { data, error, isPending, mutate } = useMutation({
    async mutationFn(number: number) {
      const { conversation } = await findConversation(String(number));
      return unwrap(
        api.GET("/v1/conversations/{conversation}/integration", {
          params: { path: { conversation }, query: { name } },
        }),
      );
    },
  });
  // The server's own words say which expression or request failed.
  const hasDetail = error instanceof ApiError && error.code.startsWith("integration_");
  return (
    <Card title={t("outbound.test")} description={t("outbound.test.hint")}>
      <Form onSubmit={() => number && mutate(number)}>
        <NumberField isRequired min={1} label={t("outbound.test.number")} value={number} onChange={setNumber} />
        <Actions>
          <Button type="submit" isPending={isPending}>
            {t("outbound.test.run")}
          </Button>
        </Actions>
      </Form>
      {error && <Banner tone="danger">{hasDetail ? serverSentence(error.message) : errorMessage(error)}</Banner>}
      {data && <Banner tone="success">{t("outbound.test.found", { count: data.cards.length })}</Banner>}
      {[...(data?.cards ?? []).entries()].map(([index, { title, text }]) => (
        <div key={index}>
          <strong>{title}</strong>
          <Hint>{text}</Hint>
        </div>
      ))}
    </Card>
  );
}
