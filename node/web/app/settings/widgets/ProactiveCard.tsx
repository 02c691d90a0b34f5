import type { Schemas } from "@kaiwa/sdk";
import { Plus, Trash2 } from "lucide-react";
import { Actions, LocalizedField, NumberField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, IconButton } from "@/ui";
import { TargetingFields, targetingErrors } from "./TargetingFields";
import styles from "./Widgets.module.css";

type Message = Schemas["ProactiveMessage"];

/** The server's limit. */
const MESSAGES_MAX = 32;

/** Returns the errors of the messages, by JSON pointer. */
export function proactiveErrors(messages: Message[] = []) {
  return Object.fromEntries(
    messages.flatMap((message, index) => [
      [`/proactive_messages/${index}/text`, !Object.keys(message.text).length && t("settings.required")],
      ...Object.entries(targetingErrors(message, `/proactive_messages/${index}`)),
    ]),
  );
}

function MessageFields({ message }: { message: Scope<Message | undefined> }) {
  return (
    <>
      <LocalizedField label={t("widgets.proactive.text")} multiline rows={2} {...message.field("text")} />
      <TargetingFields scope={message} />
      <div className={styles.numbers}>
        <NumberField label={t("widgets.proactive.delay")} min={0} max={86_400} {...message.field("after_s")} />
        <NumberField label={t("widgets.proactive.visits")} min={0} {...message.field("visits")} />
        <NumberField label={t("widgets.proactive.cart")} min={0} {...message.field("cart")} />
      </div>
    </>
  );
}

export function ProactiveCard({ list }: { list: Scope<Message[] | undefined> }) {
  const messages = list.value ?? [];
  return (
    <Card title={t("widgets.proactive")} description={t("widgets.proactive.hint")}>
      {[...messages.keys()].map((index) => {
        const title = t("widgets.proactive.title", { number: index + 1 });
        return (
          <fieldset key={index} aria-label={title} className={styles.message}>
            <div className={styles.heading}>
              <strong>{title}</strong>
              {list.canEdit && (
                <IconButton
                  icon={Trash2}
                  size="sm"
                  label={t("widgets.proactive.remove")}
                  onPress={() => list.set(messages.toSpliced(index, 1))}
                />
              )}
            </div>
            <MessageFields message={list.at(index)} />
          </fieldset>
        );
      })}
      <Actions>
        <Button
          icon={Plus}
          isDisabled={!list.canEdit || messages.length >= MESSAGES_MAX}
          onPress={() => list.set([...messages, { text: {}, after_s: 15 }])}
        >
          {t("widgets.proactive.add")}
        </Button>
      </Actions>
    </Card>
  );
}
