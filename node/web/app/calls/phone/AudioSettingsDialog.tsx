import { Volume2 } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { Label, Meter } from "react-aria-components";
import { t } from "@/i18n";
import { Banner, Button, Dialog, Select, Switch } from "@/ui";
import {
  canChooseSpeaker,
  DEFAULT_DEVICE,
  openMicrophone,
  stopTracks,
  useAudioSettings,
  useDevices,
  useSpeaker,
} from "../devices";
import styles from "./Phone.module.css";

/** The range of the level meter, in decibels below full scale. */
const METER_RANGE_DB = 60;
const METER_INTERVAL_MS = 100;

/** Chooses and tests the microphone and the speaker, before or during a call. */
export function AudioSettingsDialog({ onClose }: { onClose: () => void }) {
  const settings = useAudioSettings();
  const { stream, isBlocked } = useMicrophone();
  const devices = useDevices(stream);
  const audio = useRef<HTMLAudioElement>(null);
  useSpeaker(audio, stream);

  function select(setting: "microphone" | "speaker", kind: MediaDeviceKind) {
    const items = devices
      .filter((device) => device.kind === kind && device.deviceId && device.deviceId !== DEFAULT_DEVICE)
      .map(({ deviceId, label }) => ({ id: deviceId, label }));
    return (
      <Select
        label={t(`softphone.audio.${setting}`)}
        items={[{ id: DEFAULT_DEVICE, label: t("softphone.audio.default") }, ...items]}
        value={items.find(({ id }) => id === settings[setting])?.id ?? DEFAULT_DEVICE}
        onChange={(id) => useAudioSettings.setState({ [setting]: id })}
      />
    );
  }

  const footer = (
    <>
      <Button icon={Volume2} onPress={() => audio.current && playTestSound(audio.current)}>
        {t("softphone.audio.test")}
      </Button>
      <Button slot="close" variant="primary">
        {t("common.done")}
      </Button>
    </>
  );
  return (
    <Dialog isOpen size="sm" title={t("calls.audioSettings")} footer={footer} onOpenChange={onClose}>
      {isBlocked && <Banner tone="danger">{t("softphone.blocked")}</Banner>}
      {select("microphone", "audioinput")}
      <LevelMeter stream={stream} />
      {canChooseSpeaker && select("speaker", "audiooutput")}
      <Switch
        isSelected={settings.processing}
        description={t("softphone.audio.processing.hint")}
        onChange={(processing) => useAudioSettings.setState({ processing })}
      >
        {t("softphone.audio.processing")}
      </Switch>
      {/* biome-ignore lint/a11y/useMediaCaption: it plays only a tone */}
      <audio ref={audio} autoPlay />
    </Dialog>
  );
}

/** Opens the microphone separately from any call, so that it can be tested while the call is muted. */
function useMicrophone() {
  const [state, setState] = useState<{ stream?: MediaStream; isBlocked?: boolean }>({});
  useEffect(() => {
    let opening: Promise<MediaStream | undefined> = Promise.resolve(undefined);
    function reopen() {
      opening = opening.then(async (previous) => {
        stopTracks(previous);
        const stream = await openMicrophone().catch(() => undefined);
        setState({ stream, isBlocked: !stream });
        return stream;
      });
    }
    reopen();
    const unsubscribe = useAudioSettings.subscribe(reopen);
    return () => {
      unsubscribe();
      void opening.then(stopTracks);
    };
  }, []);
  return state;
}

function LevelMeter({ stream }: { stream: MediaStream | undefined }) {
  const [level, setLevel] = useState(0);
  useEffect(() => {
    if (!stream) return setLevel(0);
    const context = new AudioContext();
    const analyser = new AnalyserNode(context);
    context.createMediaStreamSource(stream).connect(analyser);
    const samples = new Float32Array(analyser.fftSize);
    const timer = setInterval(() => {
      analyser.getFloatTimeDomainData(samples);
      const decibels = 20 * Math.log10(Math.max(0, ...samples));
      setLevel(Math.round(100 * Math.max(0, 1 + decibels / METER_RANGE_DB)));
    }, METER_INTERVAL_MS);
    return () => {
      clearInterval(timer);
      void context.close();
    };
  }, [stream]);
  return (
    <Meter value={level} className={styles.meter}>
      <Label>{t("softphone.audio.level")}</Label>
      <div>
        <div style={{ width: `${level}%` }} />
      </div>
    </Meter>
  );
}

function playTestSound(audio: HTMLAudioElement) {
  const context = new AudioContext();
  const [tone, volume] = [new OscillatorNode(context, { frequency: 660 }), new GainNode(context)];
  const output = context.createMediaStreamDestination();
  volume.gain.setValueAtTime(0.2, 0).linearRampToValueAtTime(0, 1);
  tone.connect(volume).connect(output);
  audio.srcObject = output.stream;
  tone.onended = () => context.close();
  tone.start();
  tone.stop(1.2);
}
