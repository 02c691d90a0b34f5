import { every } from "@kaiwa/sdk";
import { PhoneIncoming } from "lucide-react";
import { useEffect, useState } from "react";
import { createPortal } from "react-dom";
import { playSound } from "@/agent/alerts";
import { useAttention } from "@/agent/useAttention";
import { useOpenConversation } from "@/agent/useOpenConversation";
import { Calls } from "@/calls";
import { focusComposer } from "@/conversation/drafts/focus";
import { command, errorMessage, type Offer, useAgentState, useCan } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { ErrorBoundary, toast } from "@/ui";
import { ACCEPT_SHORTCUT, OfferCard } from "./OfferCard";
import styles from "./Offers.module.css";

const RING_INTERVAL_MS = 4000;

/** Ringing offers and ongoing calls. They float above every page, and stay usable while a dialog is open. */
export function Offers() {
  const offers = useAgentState((state) => state.offers);
  const openConversation = useOpenConversation();
  useAttention(openConversation);
  const [answering, setAnswering] = useState<string[]>([]);
  const next = offers.find(({ conversation }) => !answering.includes(conversation));
  const isRinging = next !== undefined;

  async function answer(offer: Offer, accept: boolean) {
    const { conversation } = offer;
    setAnswering((ids) => [...ids, conversation]);
    try {
      if (offer.kind === "invitation") await command({ type: "answer_invitation", conversation, accept });
      else if (accept) await command({ type: "accept", conversation, epoch: offer.epoch });
      else await command({ type: "decline", conversation, epoch: offer.epoch, reason: "declined" });
      if (accept && offer.kind === "offer" && offer.channel !== "voice") focusComposer(conversation);
      if (accept) openConversation(conversation);
    } catch (error) {
      toast.error(errorMessage(error));
    } finally {
      setAnswering((ids) => ids.filter((id) => id !== conversation));
    }
  }

  useEffect(() => {
    if (!isRinging) return;
    playSound("ring");
    return every(RING_INTERVAL_MS, () => playSound("ring"));
  }, [isRinging]);

  useCommands(
    [
      {
        id: "offer.accept",
        label: t("agent.offer.acceptFirst"),
        group: t("agent.offer.title"),
        icon: PhoneIncoming,
        shortcut: ACCEPT_SHORTCUT,
        hidden: !isRinging,
        run: () => next && answer(next, true),
      },
    ],
    useCan("conversations:handle"),
  );

  return createPortal(
    <div className={styles.stack} data-react-aria-top-layer>
      <div className={styles.calls}>
        <ErrorBoundary>
          <Calls onOpen={openConversation} />
        </ErrorBoundary>
      </div>
      {offers.length > 0 && (
        <section aria-label={t("agent.offer.title")} className={styles.offers}>
          {offers.map((offer) => (
            <OfferCard
              key={offer.conversation}
              offer={offer}
              isNext={offer === next}
              isAnswering={answering.includes(offer.conversation)}
              onAnswer={(accept) => answer(offer, accept)}
            />
          ))}
        </section>
      )}
    </div>,
    document.body,
  );
}
