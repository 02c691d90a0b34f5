import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { RotateCcw } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { api, errorMessage, getSession, unwrap } from "@/data";
import { language, t } from "@/i18n";
import { Banner, Button, Card, Checkbox, Form, IconButton, Properties, Property, TextField } from "@/ui";
import { Actions, Advanced } from "../kit";
import { Bubble, type Sender } from "./Bubble";
import styles from "./TestChat.module.css";

interface Chat {
  flow: Schemas["Flow"];
  messages: { id: number; from: Sender; text: string }[];
  last: Schemas["FlowTestResponse"];
}

/** Runs a flow, saved or not, with the user as the customer. */
export function TestChat({ flow }: { flow: Schemas["Flow"] }) {
  const [stored, setChat] = useState<Chat>();
  const [input, setInput] = useState("");
  const [closed, setClosed] = useState(false);
  const log = useRef<HTMLDivElement>(null);
  // The state refers to steps by position, so an edit starts a new chat.
  const chat = stored?.flow === flow ? stored : undefined;
  const turn = useMutation({
    async mutationFn(text: string): Promise<Chat> {
      const open = chat?.last.flow_state ? chat : undefined;
      const body = {
        flow,
        text,
        closed,
        flow_state: open?.last.flow_state,
        attributes: open?.last.attributes ?? { language },
      };
      const params = { path: { tenant: getSession().tenant } };
      const last = await unwrap(api.POST("/v1/admin/tenants/{tenant}/flows/try", { params, body }));
      const messages = [...(open?.messages ?? [])];
      const add = (from: Sender, text?: string | null) => text && messages.push({ id: messages.length, from, text });
      add("customer", text);
      for (const reply of last.say) add("business", reply);
      add("system", last.note);
      if (last.then === "handoff" || last.then === "end") add("system", t(`resources.test.${last.then}`));
      return { flow, messages, last };
    },
    onSuccess(next, text) {
      setChat(next);
      setInput((current) => (current === text ? "" : current));
    },
  });
  const send = (text: string) => turn.isPending || turn.mutate(text);
  useEffect(() => {
    if (chat) log.current?.scrollTo({ top: log.current.scrollHeight });
  }, [chat]);

  return (
    <Card
      title={t("resources.test")}
      action={
        <IconButton size="sm" icon={RotateCcw} label={t("resources.test.restart")} onPress={() => setChat(undefined)} />
      }
    >
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: Safari scrolls by keyboard only what can be focused. */}
      <div ref={log} role="log" tabIndex={0} className={styles.log}>
        {!chat && <Bubble from="system">{t("resources.test.hint")}</Bubble>}
        {chat?.messages.map(({ id, from, text }) => (
          <Bubble key={id} from={from}>
            {text}
          </Bubble>
        ))}
        <Actions>
          {chat?.last.choices.map((choice) => (
            <Button key={choice} size="sm" onPress={() => send(choice)}>
              {choice}
            </Button>
          ))}
        </Actions>
      </div>
      {turn.error && <Banner tone="danger">{errorMessage(turn.error)}</Banner>}
      <Form className={styles.composer} onSubmit={() => send(input)}>
        <TextField
          aria-label={t("resources.test.input")}
          placeholder={t("resources.test.input")}
          value={input}
          onChange={setInput}
        />
        <Button type="submit" isPending={turn.isPending}>
          {t("resources.test.send")}
        </Button>
      </Form>
      <Checkbox isSelected={closed} onChange={setClosed}>
        {t("resources.test.closed")}
      </Checkbox>
      {chat && (
        <Advanced title={t("resources.test.data")}>
          <Properties>
            {Object.entries(chat.last.attributes).map(([name, value]) => (
              <Property key={name} label={name}>
                {String(value)}
              </Property>
            ))}
          </Properties>
        </Advanced>
      )}
    </Card>
  );
}
