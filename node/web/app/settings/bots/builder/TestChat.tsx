import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { MessagesSquare, RotateCcw, SendHorizontal } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { Markdown, PlainText } from "@/conversation/transcript/Markdown";
import { api, errorMessage, unwrap } from "@/data";
import { Actions, inWorkspace } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Checkbox, EmptyState, Form, IconButton, TextField } from "@/ui";
import { Bubble, type Sender } from "../Bubble";
import { type Flow, findStep, toResource } from "../flow/model";
import type { Problem } from "../flow/problem";
import { useEditor } from "./store";
import styles from "./TestChat.module.css";
import { Blocked, Variables } from "./testParts";

interface Chat {
  flow: Flow;
  messages: { id: number; from: Sender; text: string }[];
  trail: string[];
  last: Schemas["FlowTestResponse"];
}

/** Only articles are sent as Markdown. They start with a bold title. */
const isArticle = (text: string) => /^\[?\*\*.+\n\n/.test(text);

/** Sends a customer's message. It starts a new chat if the previous one has ended. */
async function takeTurn(
  flow: Flow,
  previous: Chat | undefined,
  input: { text: string; closed: boolean; language: string },
): Promise<Chat> {
  const { text, closed, language } = input;
  const chat = previous?.last.flow_state ? previous : undefined;
  const attributes = chat?.last.attributes ?? { language };
  const { flow_state, unverified } = chat?.last ?? {};
  const body = { flow: toResource(flow), text, closed, flow_state, attributes, unverified };
  const last = await unwrap(api.POST("/v1/admin/tenants/{tenant}/flows/try", { ...inWorkspace(), body }));
  const messages = [...(chat?.messages ?? [])];
  const add = (from: Sender, text?: string | null) => text && messages.push({ id: messages.length, from, text });
  add("customer", text);
  add("system", last.article && t("bots.test.article", last.article));
  for (const reply of last.say) add("business", reply);
  add("system", last.note);
  if (last.then === "handoff" || last.then === "end") add("system", t(`bots.test.${last.then}`));
  const visited = [...last.path, last.step ?? -1].flatMap((index) => flow.steps[index]?.name ?? []);
  return { flow, messages, last, trail: [...(chat?.trail ?? []), ...visited] };
}

/** Runs the draft on the server, with the user as the customer. */
export function TestChat({ blockers }: { blockers: Problem[] }) {
  const { draft, language, set } = useEditor();
  const { flow } = draft;
  const [stored, setChat] = useState<Chat>();
  const [input, setInput] = useState("");
  const [closed, setClosed] = useState(false);
  const log = useRef<HTMLDivElement>(null);
  const field = useRef<HTMLInputElement>(null);
  // The server's state refers to steps by position, so an edit starts a new chat.
  const chat = stored?.flow === flow ? stored : undefined;
  const turn = useMutation({ mutationFn: (text: string) => takeTurn(flow, chat, { text, closed, language }) });
  useEffect(() => {
    set({ trail: chat?.trail ?? [] });
    log.current?.scrollTo({ top: log.current.scrollHeight });
  }, [chat, set]);

  function send(text: string) {
    if (turn.isPending) return;
    field.current?.focus();
    turn.mutate(text, {
      onSuccess(next) {
        setChat(next);
        setInput((current) => (current === text ? "" : current));
      },
    });
  }

  function restart() {
    turn.reset();
    setChat(undefined);
  }

  const [broken] = blockers.flatMap(({ step }) => findStep(flow, step) ?? []);
  if (broken) return <Blocked step={broken} />;
  return (
    <>
      <div className={styles.options}>
        <Checkbox isSelected={closed} onChange={setClosed}>
          {t("bots.test.closed")}
        </Checkbox>
        <IconButton size="sm" icon={RotateCcw} label={t("bots.test.restart")} onPress={restart} />
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: Safari scrolls by keyboard only what can be focused. */}
      <div ref={log} role="log" aria-label={t("bots.test")} tabIndex={0} className={styles.log}>
        {!chat && <EmptyState icon={MessagesSquare} title={t("bots.test.title")} description={t("bots.test.hint")} />}
        {chat?.messages.map(({ id, from, text }) => (
          <Bubble key={id} from={from}>
            {from === "system" ? text : isArticle(text) ? <Markdown text={text} /> : <PlainText text={text} />}
          </Bubble>
        ))}
        <Actions>
          {chat?.last.choices.map((choice) => (
            <Button key={choice} size="sm" className={styles.choice} onPress={() => send(choice)}>
              {choice}
            </Button>
          ))}
        </Actions>
      </div>
      <div className={styles.footer}>
        {turn.error && <Banner tone="danger">{errorMessage(turn.error)}</Banner>}
        {chat && <Variables attributes={chat.last.attributes} />}
        <Form className={styles.composer} onSubmit={() => (input || !chat?.last.flow_state) && send(input)}>
          <TextField
            inputRef={field}
            aria-label={t("bots.test.input")}
            placeholder={t("bots.test.input")}
            autoComplete="off"
            value={input}
            onChange={setInput}
          />
          <IconButton
            type="submit"
            variant="secondary"
            icon={SendHorizontal}
            label={t("bots.test.send")}
            isPending={turn.isPending}
          />
        </Form>
      </div>
    </>
  );
}
