import type { Conversation } from "@kaiwa/sdk";
import {
  ChevronsDownUp,
  ChevronsUpDown,
  Forward,
  Grip,
  Headset,
  LogOut,
  type LucideIcon,
  MessageCircleQuestion,
  Mic,
  MicOff,
  Pause,
  PhoneOff,
  Play,
  UsersRound,
} from "lucide-react";
import { useEffect, useRef, useState, useSyncExternalStore, useTransition } from "react";
import * as Aria from "react-aria-components";
import { accessTo } from "@/conversation/access";
import { InviteDialog, TransferDialog } from "@/conversation/dialogs/transfer";
import { attempt, supervise } from "@/conversation/operations";
import { api, customerName, unwrap, useAgentState, useConversation, useSession } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { ExternalParty } from "@/outbound/ExternalParty";
import { canTransferOutside } from "@/outbound/transfer";
import { Banner, Button, IconButton, Radio, RadioGroup } from "@/ui";
import { CallHeader } from "../CallHeader";
import card from "../CallPanel.module.css";
import { useSpeaker } from "../devices";
import { isOnHold, setFlag } from "../state";
import { AudioSettingsDialog } from "./AudioSettingsDialog";
import { Colleagues } from "./Colleagues";
import { guestsOf } from "./guests";
import { Keypad } from "./Keypad";
import styles from "./Phone.module.css";
import { QualityButton } from "./QualityButton";
import { Softphone } from "./softphone";

const SUPERVISOR_ROLES = ["monitor", "whisper", "barge"] as const;
type SupervisorRole = (typeof SUPERVISOR_ROLES)[number];

/** Runs a phone call while it is mounted, and shows its controls. They also work if a desk phone has the audio. */
export function PhonePanel({ id, onOpen }: { id: string; onOpen: (id: string) => void }) {
  const [phone, setPhone] = useState<Softphone>();
  useEffect(() => {
    const started = new Softphone(id);
    setPhone(started);
    void started.start();
    return () => started.close();
  }, [id]);
  // The audio must not wait for the conversation's details.
  const fallback = useAgentState(({ active }) => active[id]);
  const call = useConversation(id).data ?? fallback;
  return phone && call && <Phone phone={phone} call={call} onOpen={() => onOpen(id)} />;
}

function statusOf({ state: { phase, isMuted, connectedAt }, elsewhere }: Softphone, call: Conversation) {
  if (phase === "blocked") return phase;
  if (phase === "idle" ? !elsewhere : phase !== "connected") return connectedAt ? "reconnecting" : "connecting";
  if (["connecting", "ringing"].includes(String(call.attributes?.["token.dial_status"]))) return "ringing";
  if (isOnHold(call) || call.phase === "paused" || guestsOf(call).some(({ role }) => role === "consult"))
    return "onHold";
  if (phase === "idle" && elsewhere) return elsewhere;
  return isMuted ? "muted" : "connected";
}

function Phone({ phone, call, onOpen }: { phone: Softphone; call: Conversation; onOpen: () => void }) {
  const { phase, isMuted, connectedAt, local, remote } = useSyncExternalStore(
    phone.changed.subscribe,
    () => phone.state,
  );
  const { isHost, role } = accessTo(call, useSession());
  const [dialog, setDialog] = useState<"transfer" | "consult" | "conference" | "audio">();
  const [showsKeypad, setShowsKeypad] = useState(false);
  const [isMinimized, setMinimized] = useState(false);
  const audio = useRef<HTMLAudioElement>(null);
  useSpeaker(audio, local);
  useEffect(() => {
    if (audio.current) audio.current.srcObject = remote ?? null;
  }, [remote]);

  const status = statusOf(phone, call);
  const supervisorRole = SUPERVISOR_ROLES.find((one) => one === role);
  const hasAudio = phase !== "idle" || !phone.elsewhere;
  const canSendKeys = status === "connected" || status === "muted";
  const isHeld = isOnHold(call);
  const transfers = canTransferOutside(call) && call.attributes?.["token.external_status"] === "answered";
  const endsCall = isHost && guestsOf(call).length === 0 && !transfers;
  const close = () => setDialog(undefined);
  const mute = {
    label: t(isMuted ? "softphone.unmute" : "calls.mute"),
    icon: isMuted ? MicOff : Mic,
    run: () => phone.setMuted(!isMuted),
  };
  const hold = {
    label: t(isHeld ? "softphone.resume" : "softphone.hold"),
    icon: isHeld ? Play : Pause,
    run: () => attempt(() => setFlag(call, "on_hold", !isHeld)),
  };
  const group = t("calls.kind.phone");
  useCommands([{ id: "phone.mute", group, shortcut: "alt+m", ...mute }], hasAudio);
  useCommands([{ id: "phone.hold", group, shortcut: "alt+p", ...hold }], isHost);

  return (
    <section aria-label={group} className={`${card.panel} ${styles.phone}`} data-dialog={dialog}>
      {/* biome-ignore lint/a11y/useMediaCaption: a live call has no captions */}
      <audio ref={audio} autoPlay />
      <CallHeader
        name={customerName(call)}
        status={status}
        since={connectedAt}
        onOpen={onOpen}
        action={
          <IconButton
            size="sm"
            icon={isMinimized ? ChevronsUpDown : ChevronsDownUp}
            label={t(isMinimized ? "calls.expand" : "calls.minimize")}
            onPress={() => setMinimized(!isMinimized)}
          />
        }
      >
        {t(`softphone.status.${status}`)}
      </CallHeader>
      {phase === "blocked" && (
        <Banner
          tone="danger"
          action={
            <Button size="sm" onPress={phone.switchMicrophone}>
              {t("common.retry")}
            </Button>
          }
        >
          {t("softphone.blocked")}
        </Banner>
      )}
      {phone.quality?.rating === "poor" && <Banner tone="warning">{t("softphone.quality.warning")}</Banner>}
      <div className={styles.body} hidden={isMinimized}>
        <Colleagues call={call} />
        {supervisorRole && <SupervisorModes call={call} current={supervisorRole} />}
        <div className={styles.controls}>
          {hasAudio && <Control {...mute} isActive={isMuted} isDisabled={role === "monitor"} />}
          {isHost && <Control {...hold} isActive={isHeld} />}
          {isHost && hasAudio && (
            <Control
              icon={Grip}
              label={t("softphone.keypad")}
              aria-expanded={showsKeypad && canSendKeys}
              isDisabled={!canSendKeys}
              run={() => setShowsKeypad(!showsKeypad)}
            />
          )}
          {isHost && (
            <>
              <Control icon={Forward} label={t("conversation.action.transfer")} run={() => setDialog("transfer")} />
              <Control icon={MessageCircleQuestion} label={t("softphone.consult")} run={() => setDialog("consult")} />
              <Control icon={UsersRound} label={t("softphone.conference")} run={() => setDialog("conference")} />
            </>
          )}
        </div>
        {showsKeypad && canSendKeys && <Keypad onSend={(keys) => phone.sendKeys(keys)} />}
        {isHost && <ExternalParty call={call} />}
        <Recording call={call} canPause={isHost} />
      </div>
      <div className={card.controls}>
        {hasAudio && <IconButton icon={Headset} label={t("calls.audioSettings")} onPress={() => setDialog("audio")} />}
        {phone.quality && <QualityButton quality={phone.quality} />}
        <Button
          variant={endsCall ? "danger" : "secondary"}
          icon={endsCall ? PhoneOff : LogOut}
          className={card.end}
          onPress={() => phone.hangUp()}
        >
          {t(endsCall ? "calls.hangUp" : "softphone.leave")}
        </Button>
      </div>
      {dialog === "audio" && <AudioSettingsDialog onClose={close} />}
      {dialog === "transfer" && <TransferDialog conversation={call} onClose={close} />}
      {(dialog === "consult" || dialog === "conference") && (
        <InviteDialog conversation={call} kind={dialog} onClose={close} />
      )}
    </section>
  );
}

interface ControlProps extends Pick<Aria.ButtonProps, "isDisabled" | "aria-expanded"> {
  icon: LucideIcon;
  label: string;
  isActive?: boolean;
  run: () => unknown;
}

function Control({ icon: Icon, label, isActive, run, ...props }: ControlProps) {
  return (
    <Aria.Button {...props} className={styles.control} data-active={isActive || undefined} onPress={run}>
      <Icon size={18} />
      {label}
    </Aria.Button>
  );
}

function SupervisorModes({ call, current }: { call: Conversation; current: SupervisorRole }) {
  return (
    <RadioGroup
      aria-label={t("softphone.mode")}
      value={current}
      onChange={(role) => attempt(() => supervise(call, role as SupervisorRole))}
    >
      {SUPERVISOR_ROLES.map((role) => (
        <Radio key={role} value={role} description={t(`softphone.mode.${role}.hint`)}>
          {t(`softphone.mode.${role}`)}
        </Radio>
      ))}
    </RadioGroup>
  );
}

function Recording({ call: { conversation, attributes }, canPause }: { call: Conversation; canPause: boolean }) {
  const [isPending, startTransition] = useTransition();
  const state = attributes?.["token.recording"];
  if (state !== "on" && state !== "paused" && state !== "off") return null;
  const request = { params: { path: { conversation } }, body: { paused: state === "on" } };
  const toggle = () => attempt(() => unwrap(api.PUT("/v1/conversations/{conversation}/recording", request)));
  return (
    <div className={styles.recording} data-state={state}>
      <span role="status">{t(`softphone.recording.${state}`)}</span>
      {canPause && state !== "off" && (
        <Button size="sm" isPending={isPending} onPress={() => startTransition(toggle)}>
          {t(state === "on" ? "softphone.recording.pause" : "softphone.recording.resume")}
        </Button>
      )}
    </div>
  );
}
