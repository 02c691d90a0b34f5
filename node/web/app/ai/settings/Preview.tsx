import { useMutation } from "@tanstack/react-query";
import { ListPlus, MessagesSquare, RotateCcw, SendHorizontal } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Card, EmptyState, Form, IconButton, TextField } from "@/ui";
import styles from "../Ai.module.css";
import { Fold, OutcomeBadge, Reply, Steps, type Turn } from "../Turn";
import { type Agent, type TestCase, tryAgent } from "./queries";
import { ContactFields } from "./TestDialog";

/** Returns a test that expects what a turn did. */
function testOf({ question, outcome, citations, steps }: Turn, contact: TestCase["contact"]): TestCase {
  const tool = steps.findLast((step) => step.type === "tool")?.call.tool;
  return { question, contact, outcome, article: citations[0]?.name, tool };
}

/** A chat with the configuration in the form. */
export function Preview({ agent, onSaveTest }: { agent: Agent; onSaveTest: (test: TestCase) => void }) {
  const [turns, setTurns] = useState<{ turn: Turn; test: TestCase }[]>([]);
  const [text, setText] = useState("");
  const [contact, setContact] = useState<TestCase["contact"]>();
  const log = useRef<HTMLDivElement>(null);
  const history = turns.slice(-20).flatMap(({ turn }) => [
    { from_customer: true, text: turn.question },
    { from_customer: false, text: turn.reply },
  ]);
  const { mutate, isPending, variables, error } = useMutation({
    mutationFn: (question: string) => tryAgent(agent, { question, contact }, history),
    onMutate: () => setText(""),
    onSuccess: ({ turn }) => setTurns((earlier) => [...earlier, { turn, test: testOf(turn, contact) }]),
    onError: (_, question) => setText((typed) => typed || question),
  });
  useEffect(() => {
    if (turns.length || isPending) log.current?.scrollTo({ top: log.current.scrollHeight });
  }, [turns, isPending]);
  const canSend = Boolean(text.trim() && agent.llm_provider) && !isPending;

  return (
    <Card
      title={t("ai.preview")}
      action={
        <IconButton
          size="sm"
          icon={RotateCcw}
          label={t("ai.preview.restart")}
          isDisabled={isPending}
          onPress={() => setTurns([])}
        />
      }
    >
      <div ref={log} role="log" aria-label={t("ai.preview")} className={styles.log}>
        {!turns.length && !isPending && (
          <EmptyState compact icon={MessagesSquare} title={t("ai.preview.empty")} description={t("ai.preview.hint")} />
        )}
        {turns.map(({ turn, test }) => (
          <div key={turn.at_ms} className={styles.stack}>
            <p className={styles.question}>{turn.question}</p>
            <Reply turn={turn} />
            <Fold
              summary={
                <>
                  <OutcomeBadge turn={turn} />
                  <span className={styles.muted}>
                    {t(turn.outcome === "action" ? "ai.preview.notRun" : "ai.preview.steps")}
                  </span>
                </>
              }
            >
              <Steps turn={turn} />
            </Fold>
            {!agent.tests?.some(({ question }) => question === test.question) && turn === turns.at(-1)?.turn && (
              <div>
                <Button size="sm" icon={ListPlus} onPress={() => onSaveTest(test)}>
                  {t("ai.preview.save")}
                </Button>
              </div>
            )}
          </div>
        ))}
        {isPending && (
          <>
            <p className={styles.question}>{variables}</p>
            <p className={styles.muted}>{t("ai.preview.thinking")}</p>
          </>
        )}
      </div>
      {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
      <Form onSubmit={() => canSend && mutate(text.trim())}>
        <div className={styles.buttons}>
          <TextField
            aria-label={t("ai.test.question")}
            placeholder={t("ai.preview.placeholder")}
            autoComplete="off"
            maxLength={2000}
            className={styles.grow}
            value={text}
            onChange={setText}
          />
          <IconButton type="submit" icon={SendHorizontal} label={t("ai.preview.send")} isDisabled={!canSend} />
        </div>
      </Form>
      <ContactFields agent={agent} value={contact} onChange={setContact} />
    </Card>
  );
}
