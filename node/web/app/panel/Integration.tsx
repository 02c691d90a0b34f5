import type { Conversation } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { CornerDownLeft, RotateCw } from "lucide-react";
import { useState } from "react";
import { api, displayName, errorMessage, unwrap, useNames } from "@/data";
import { t } from "@/i18n";
import { Banner, Form, IconButton, Section, Skeleton, TextField, toast } from "@/ui";
import { isWebUrl, visibleAttributes } from "./attributes";
import { LOOKUP } from "./lookups";
import styles from "./Panel.module.css";

function NoteForm({ conversation, integration }: { conversation: string; integration: string }) {
  const [text, setText] = useState("");
  const name = displayName("integration", integration);
  const send = useMutation({
    mutationFn: () =>
      unwrap(
        api.POST("/v1/conversations/{conversation}/integration/notes", {
          params: { path: { conversation } },
          body: { integration, text },
        }),
      ),
    onSuccess() {
      setText("");
      toast.success(t("panel.integration.noted", { name }));
    },
  });
  const label = t("panel.integration.note", { name });
  return (
    <Form onSubmit={() => text.trim() && !send.isPending && send.mutate()}>
      <TextField
        size="sm"
        aria-label={label}
        placeholder={label}
        maxLength={4000}
        value={text}
        onChange={(next) => {
          if (send.error) send.reset();
          setText(next);
        }}
        isReadOnly={send.isPending}
        errorMessage={send.error ? errorMessage(send.error) : undefined}
        action={
          text && (
            <IconButton
              type="submit"
              size="sm"
              icon={CornerDownLeft}
              label={t("common.save")}
              isPending={send.isPending}
            />
          )
        }
      />
    </Form>
  );
}

/** The customer's records in one external system. */
export function Integration({ name, conversation }: { name: string; conversation: Conversation }) {
  const id = conversation.conversation;
  // A customer who identifies themselves later is looked up again.
  const addresses = visibleAttributes(conversation).filter((attribute) => ["email", "phone"].includes(attribute.name));
  const { data, error, isPending, isFetching, refetch } = useQuery({
    queryKey: ["integration", id, name, conversation.customer, conversation.assignee, addresses],
    queryFn: () =>
      unwrap(
        api.GET("/v1/conversations/{conversation}/integration", {
          params: { path: { conversation: id }, query: { name } },
        }),
      ),
    ...LOOKUP,
  });
  const title = useNames().displayName("integration", name);
  return (
    <Section
      title={title}
      collapsible
      action={
        <IconButton
          icon={RotateCw}
          size="sm"
          label={t("panel.integration.refresh", { name: title })}
          isPending={isFetching}
          onPress={() => refetch()}
        />
      }
    >
      <div className={styles.stack}>
        {isPending && <Skeleton height={48} />}
        {error && <Banner tone="warning">{errorMessage(error)}</Banner>}
        {data?.cards.length === 0 && <p className={styles.muted}>{t("panel.integration.none")}</p>}
        {data?.unconfirmed && data.cards.length > 0 && (
          <Banner tone="warning">{t("panel.integration.unverified")}</Banner>
        )}
        {data?.cards.map((card, index) => (
          // biome-ignore lint/suspicious/noArrayIndexKey: Cards have no ID and no state.
          <div key={index} className={styles.card}>
            <h3>
              {card.link && isWebUrl(card.link) ? (
                <a href={card.link} target="_blank" rel="noreferrer">
                  {card.title}
                </a>
              ) : (
                card.title
              )}
            </h3>
            {card.text && <p className={styles.text}>{card.text}</p>}
          </div>
        ))}
        {data?.takes_notes && <NoteForm conversation={id} integration={name} />}
      </div>
    </Section>
  );
}
