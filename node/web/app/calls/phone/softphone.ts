import { sleep } from "@kaiwa/sdk";
import { api, apiFetch, command, errorMessage, getConversation, storageKey, unwrap, useAgentState } from "@/data";
import { toast } from "@/ui";
import { Call } from "../../../sdk/call/call";
import { openMicrophone, stopTracks, useAudioSettings } from "../devices";
import { isHandling } from "../state";
import { guestsOf } from "./guests";
import { type Quality, qualityBetween, type Sample, sampleOf } from "./quality";

const RETRY_MS = 500;
const SAMPLE_MS = 1000;
/** The number of samples over which quality is rated. A connection that receives nothing in that time is replaced. */
const SAMPLES = 5;
/** The tone and the pause of a key press together match the pace at which the bridge forwards keys. */
const KEY_MS = 100;

/** The browser's connection to the voice bridge, for as long as the agent is in a phone call. */
export class Softphone extends Call {
  /** The device that carries the audio while the phase is `idle`. */
  elsewhere: "deskPhone" | "otherTab" | undefined;
  quality: Quality | undefined;
  #switching = Promise.resolve();

  constructor(conversation: string) {
    super(conversation, { fetch: apiFetch });
  }

  async start(): Promise<void> {
    // Steps on a closed peer connection never settle, and must not keep the lock.
    const ended = new Promise((resolve) => this.closed.addEventListener("abort", resolve));
    const run = () => Promise.race([this.#run(), ended]);
    try {
      const { softphone } = await this.fetchSetup();
      const lock = storageKey(`phone:${this.conversation}`);
      const isTaken = (await navigator.locks?.query())?.held?.some(({ name }) => name === lock);
      this.elsewhere = !softphone ? "deskPhone" : isTaken ? "otherTab" : undefined;
      this.update({});
      // One of the agent's tabs is the phone. The next takes over when it closes.
      if (softphone) await (navigator.locks?.request(lock, { signal: this.closed }, run) ?? run());
    } catch (error) {
      if (!this.closed.aborted) toast.error(errorMessage(error));
    }
  }

  /** Leaves the call. As on a desk phone, a colleague who has joined keeps the caller. */
  hangUp(): void {
    // Audio continues during an outage, in which the command has to wait.
    super.setMuted(true);
    const { conversation } = this;
    const view = getConversation(conversation) ?? useAgentState.getState().active[conversation];
    const leave = () => {
      if (!view || !isHandling(view)) return command({ type: "leave", conversation });
      const [{ epoch }, [guest]] = [view, guestsOf(view)];
      return guest
        ? command({ type: "complete_transfer", conversation, epoch, to: guest.agent })
        : command({ type: "close", conversation, epoch });
    };
    leave().catch((error) => toast.error(errorMessage(error)));
  }

  override setMuted(isMuted: boolean): void {
    super.setMuted(isMuted);
    // A reload or a change of tab must not turn the microphone back on.
    if (isMuted) localStorage.setItem(storageKey("muted-call"), this.conversation);
    else localStorage.removeItem(storageKey("muted-call"));
  }

  /** Sends keypad tones (RFC 4733) after any that are still queued. Returns whether the connection can send them. */
  sendKeys(keys: string): boolean {
    const dtmf = this.peer?.getSenders()[0]?.dtmf;
    if (!dtmf || dtmf.canInsertDTMF === false) return false;
    dtmf.insertDTMF(dtmf.toneBuffer + keys, KEY_MS, KEY_MS);
    return true;
  }

  /** Reopens the microphone with the current settings. On failure, `state.local` becomes undefined. */
  readonly switchMicrophone = (): Promise<void> => {
    this.#switching = this.#switching.then(async () => {
      if (this.closed.aborted) return;
      // Some browsers cannot open two microphones at once.
      stopTracks(this.state.local);
      const local = await openMicrophone().catch(() => undefined);
      if (this.closed.aborted) return stopTracks(local);
      this.update({ local });
      const track = local?.getAudioTracks()[0];
      if (!track) return;
      track.enabled = !this.state.isMuted;
      track.onended = this.switchMicrophone;
      // This fails only if the connection is being replaced, and the next one takes the new track.
      this.peer
        ?.getSenders()[0]
        ?.replaceTrack(track)
        .catch(() => {});
    });
    return this.#switching;
  };

  async #run(): Promise<void> {
    const signal = this.closed;
    this.update({ phase: "connecting", isMuted: localStorage.getItem(storageKey("muted-call")) === this.conversation });
    addEventListener("beforeunload", (event) => event.preventDefault(), { signal });
    navigator.mediaDevices?.addEventListener("devicechange", this.switchMicrophone, { signal });
    signal.addEventListener("abort", useAudioSettings.subscribe(this.switchMicrophone));
    await this.switchMicrophone();
    // If this never succeeds, the bridge gives the call to another agent.
    while (!signal.aborted) {
      this.quality = undefined;
      this.update({ phase: this.state.local ? "connecting" : "blocked" });
      if (this.state.local)
        await this.#connect().catch((error) => console.warn("the softphone failed to connect", error));
      await sleep(RETRY_MS);
    }
  }

  /** Resolves when the connection or the microphone is lost. */
  async #connect(): Promise<void> {
    const peer = await this.openPeer();
    const request = {
      params: { path: { conversation: this.conversation } },
      body: { sdp: await this.describe(peer) },
      signal: this.closed,
    };
    const { sdp } = await unwrap(api.POST("/v1/conversations/{conversation}/softphone", request));
    await peer.setRemoteDescription({ type: "answer", sdp });
    let samples: Sample[] = [];
    while (this.state.local && ["new", "connecting", "connected"].includes(peer.connectionState)) {
      await sleep(SAMPLE_MS);
      if (peer.connectionState !== "connected") continue;
      const [[first], last] = [samples, sampleOf(await peer.getStats())];
      // The bridge sends packets even during silence. If it dies, the connection to rtpengine still looks healthy.
      if (samples.length === SAMPLES && first?.received === last.received) return;
      samples = [...samples, last].slice(-SAMPLES);
      this.quality = first && qualityBetween(first, last);
      this.update({});
    }
  }
}
