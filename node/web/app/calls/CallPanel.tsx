import {
  ChevronsDownUp,
  ChevronsUpDown,
  Eraser,
  Maximize,
  Mic,
  MicOff,
  Pencil,
  PhoneOff,
  ScreenShareOff,
} from "lucide-react";
import { useEffect, useRef, useState, useSyncExternalStore } from "react";
import { customerName, useConversation } from "@/data";
import { t } from "@/i18n";
import { Button, IconButton, ToggleIconButton } from "@/ui";
import type { CallRequest } from "../../sdk/call/signaled";
import { CallHeader } from "./CallHeader";
import styles from "./CallPanel.module.css";
import { ChatCall } from "./chatCall";
import { DrawingLayer } from "./DrawingLayer";
import { useSpeaker } from "./devices";

interface CallPanelProps {
  request: CallRequest;
  onOpen: (conversation: string) => void;
}

/** Runs a call in a chat while it is mounted, and shows its media and controls. */
export function CallPanel(props: CallPanelProps) {
  const { request } = props;
  const [call, setCall] = useState<ChatCall>();
  useEffect(() => {
    const started = new ChatCall(request);
    setCall(started);
    void started.start();
    return () => started.close();
  }, [request]);
  return call && <CallCard {...props} call={call} />;
}

function useStream(stream: MediaStream | undefined) {
  const ref = useRef<HTMLVideoElement>(null);
  useEffect(() => {
    if (ref.current) ref.current.srcObject = stream ?? null;
  }, [stream]);
  return ref;
}

function CallCard({ request: { conversation: id, kind }, onOpen, call }: CallPanelProps & { call: ChatCall }) {
  const { phase, isMuted, connectedAt, local, remote } = useSyncExternalStore(call.changed.subscribe, () => call.state);
  const { data: conversation } = useConversation(id);
  const remoteVideo = useStream(remote);
  const localVideo = useStream(local);
  const [isMinimized, setMinimized] = useState(false);
  const [isDrawing, setDrawing] = useState(false);
  useSpeaker(remoteVideo, local);
  if (phase === "idle") return null;

  const name = conversation ? customerName(conversation) : t("agent.customer");
  const hasPicture = kind === "video" || (kind === "screen" && remote !== undefined);
  const canDraw = kind === "video" && connectedAt !== undefined && !isMinimized;
  const status = phase === "connected" && isMuted ? "muted" : phase;
  return (
    <section
      aria-label={t(`calls.kind.${kind}`)}
      className={styles.panel}
      data-drawing={(canDraw && isDrawing) || undefined}
    >
      <CallHeader name={name} status={status} since={connectedAt} onOpen={() => onOpen(id)}>
        {t(`calls.status.${status}`)}
        {isMinimized && kind === "video" && ` · ${t("calls.cameraOn")}`}
      </CallHeader>
      <div className={styles.media} hidden={!hasPicture || isMinimized}>
        <video
          ref={remoteVideo}
          aria-label={name}
          className={styles.remote}
          autoPlay
          playsInline
          muted={kind === "screen"}
        />
        {canDraw && isDrawing && <DrawingLayer call={call} video={remoteVideo} />}
        {kind === "video" && (
          <video
            ref={localVideo}
            aria-label={t("calls.ownCamera")}
            className={styles.local}
            autoPlay
            playsInline
            muted
          />
        )}
      </div>
      <div className={styles.controls}>
        {local && (
          <ToggleIconButton
            variant="secondary"
            icon={isMuted ? MicOff : Mic}
            label={t("calls.mute")}
            isSelected={isMuted}
            onChange={(muted) => call.setMuted(muted)}
          />
        )}
        {canDraw && (
          <ToggleIconButton icon={Pencil} label={t("calls.draw")} isSelected={isDrawing} onChange={setDrawing} />
        )}
        {canDraw && isDrawing && (
          <IconButton icon={Eraser} label={t("calls.erase")} onPress={() => call.draw({ pen: "clear" })} />
        )}
        {hasPicture && (
          <IconButton
            icon={isMinimized ? ChevronsUpDown : ChevronsDownUp}
            label={t(isMinimized ? "calls.expand" : "calls.minimize")}
            onPress={() => setMinimized(!isMinimized)}
          />
        )}
        {hasPicture && !isMinimized && remote && document.fullscreenEnabled && (
          <IconButton
            icon={Maximize}
            label={t("calls.fullScreen")}
            onPress={() => remoteVideo.current?.parentElement?.requestFullscreen()}
          />
        )}
        <Button
          variant="danger"
          icon={kind === "screen" ? ScreenShareOff : PhoneOff}
          className={styles.end}
          onPress={() => call.hangUp()}
        >
          {t(phase === "ringing" ? "common.cancel" : kind === "screen" ? "calls.stopViewing" : "calls.hangUp")}
        </Button>
      </div>
    </section>
  );
}
