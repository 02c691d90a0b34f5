import { QueryObserver, useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Phone } from "lucide-react";
import { useState } from "react";
import { useOpenConversation } from "@/agent/useOpenConversation";
import { api, conversationQuery, queryClient, unwrap } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { Banner, Button, Dialog, IconButton, Select, toast } from "@/ui";
import { formatPhone } from "@/ui/phone";
import { useCallerIds } from "./callerIds";
import { dialError } from "./errors";

export interface CallButtonProps {
  number?: string;
  customer?: string;
}

export function CallButton({ number, customer }: CallButtonProps) {
  const [isOpen, setOpen] = useState(false);
  const navigate = useNavigate();
  if (!number) return <IconButton icon={Phone} label={t("dialer.title")} onPress={() => navigate({ to: "/dialer" })} />;
  const title = t("dialer.callNumber", { number: formatPhone(number) });
  return (
    <>
      <IconButton icon={Phone} size="sm" label={title} onPress={() => setOpen(true)} />
      {isOpen && <CallDialog title={title} number={number} customer={customer} onClose={() => setOpen(false)} />}
    </>
  );
}

function CallDialog({
  title,
  number = "",
  customer,
  onClose,
}: CallButtonProps & { title: string; onClose: () => void }) {
  const { fields, button, submit } = useCallForm(number, customer, onClose);
  return (
    <Dialog
      isOpen
      title={title}
      description={t("dialer.callHint")}
      onOpenChange={onClose}
      onSubmit={submit}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          {button}
        </>
      }
    >
      {fields}
    </Dialog>
  );
}

/** Says why a call was not answered, because the phone panel disappears with the call. */
function reportFailure(conversation: string) {
  const observer = new QueryObserver(queryClient, { ...conversationQuery(conversation), refetchInterval: 2000 });
  observer.subscribe(({ data, error }) => {
    const status = data?.attributes?.["token.dial_status"];
    const key = `dialer.failure.${status}`;
    if (isMessageKey(key)) toast.error(t(key));
    if (error || isMessageKey(key) || status === "answered" || (data && data.phase !== "assigned")) observer.destroy();
  });
}

/** Returns the parts of a form that chooses a caller ID, places a call and opens its conversation. */
export function useCallForm(number: string, customer?: string, onPlaced?: () => void) {
  const options = useCallerIds() ?? [];
  const [chosen, setChosen] = useState(0);
  const openConversation = useOpenConversation();
  const { mutate, isPending, error } = useMutation({
    mutationFn: () => {
      const { queue, line } = options[chosen] ?? {};
      return unwrap(api.POST("/v1/calls", { body: { number, customer, queue, line } }));
    },
    onSuccess: ({ conversation }) => {
      onPlaced?.();
      if (!conversation) return;
      reportFailure(conversation);
      openConversation(conversation);
    },
  });
  const items = options.map(({ caller_id, queue_name }, id) => ({
    id,
    label: `${formatPhone(caller_id)} · ${queue_name}`,
  }));
  return {
    submit: () => isPending || mutate(),
    fields: (
      <>
        <Select label={t("dialer.from")} items={items} value={chosen} onChange={setChosen} />
        {error && <Banner tone="danger">{dialError(error)}</Banner>}
      </>
    ),
    button: (
      <Button
        type="submit"
        variant={onPlaced ? "primary" : "secondary"}
        icon={Phone}
        isPending={isPending}
        isDisabled={!number.trim()}
      >
        {t("dialer.call")}
      </Button>
    ),
  };
}
