import { Emitter } from "../emitter";
import { ApiError } from "../errors";
import type { RestClient } from "../rest";
import { sleep } from "../timers";
import type { Schemas } from "../types";

/** How long to wait for a STUN or TURN server that does not respond. */
const GATHER_MS = 8000;
const RETRY_MS = 1000;

export type Fetcher = Pick<RestClient, "fetch">;

interface CallState {
  /** An `idle` call has not started, or another tab or a desk phone has it. `blocked` means that it has no microphone. */
  phase: "idle" | "ringing" | "connecting" | "connected" | "blocked";
  isMuted: boolean;
  /** When media first flowed, in Unix milliseconds. */
  connectedAt?: number;
  local?: MediaStream;
  remote?: MediaStream;
}

/** One end of a WebRTC connection. Its pending steps throw once it is closed. */
export abstract class Call {
  /** Replaced, never modified, before `changed` emits. */
  state: CallState = { phase: "idle", isMuted: false };
  readonly changed = new Emitter();
  readonly #lifetime = new AbortController();
  readonly closed = this.#lifetime.signal;
  protected readonly conversation: string;
  protected peer: RTCPeerConnection | undefined;
  readonly #http: Fetcher;

  constructor(conversation: string, http: Fetcher) {
    this.conversation = conversation;
    this.#http = http;
  }

  /** Connects. Failures are reported to the user. */
  abstract start(): Promise<void>;

  /** Ends the call for both parties. */
  abstract hangUp(): void;

  setMuted(isMuted: boolean): void {
    for (const track of this.state.local?.getAudioTracks() ?? []) track.enabled = !isMuted;
    this.update({ isMuted });
  }

  /** Releases the devices and the connection. */
  close(): void {
    this.#lifetime.abort();
    for (const track of this.state.local?.getTracks() ?? []) track.stop();
    this.peer?.close();
  }

  protected update(change: Partial<CallState>): void {
    this.state = { ...this.state, ...change };
    this.changed.emit();
  }

  /** Opens the microphone, the microphone and camera, or the screen. Returns whether the call can go on. */
  protected async capture(kind: "voice" | "video" | "screen"): Promise<boolean> {
    const devices: MediaDevices | undefined = navigator.mediaDevices;
    const video = kind === "video" && { facingMode: "user" };
    const request = kind === "screen" ? devices?.getDisplayMedia?.({ video: true }) : this.openDevices(video);
    const local = await request?.catch(() => undefined);
    this.update({ local });
    if (this.closed.aborted) this.close(); // The call ended while the browser was asking.
    return local !== undefined && !this.closed.aborted;
  }

  /** Opens the microphone, and the camera unless `video` is false. */
  protected async openDevices(video: MediaStreamConstraints["video"]): Promise<MediaStream> {
    return navigator.mediaDevices.getUserMedia({ audio: true, video });
  }

  /** Fetches the ICE servers, waiting out an outage. */
  protected async fetchSetup(): Promise<Schemas["CallSetup"]> {
    for (;;) {
      try {
        const response = await this.#http.fetch(`/v1/conversations/${this.conversation}/call`, { signal: this.closed });
        return await response.json();
      } catch (error) {
        if (!(error instanceof ApiError && error.isTemporary)) throw error;
        await sleep(RETRY_MS);
      }
    }
  }

  /** Creates a peer connection, which replaces the previous one. */
  protected async openPeer(): Promise<RTCPeerConnection> {
    const { ice_servers, relay_only } = await this.fetchSetup();
    this.closed.throwIfAborted();
    this.peer?.close();
    const peer = new RTCPeerConnection({ iceServers: ice_servers, iceTransportPolicy: relay_only ? "relay" : "all" });
    this.peer = peer;
    const { local } = this.state;
    if (local) for (const track of local.getTracks()) peer.addTrack(track, local);
    peer.ontrack = ({ track, streams }) => this.update({ remote: streams[0] ?? new MediaStream([track]) });
    peer.addEventListener("connectionstatechange", () => {
      if (peer.connectionState !== "connected") this.update({ phase: "connecting" });
      else this.update({ phase: "connected", connectedAt: this.state.connectedAt ?? Date.now() });
    });
    return peer;
  }

  /** Returns the SDP offer or answer with all ICE candidates, so that it is one message that can be repeated. */
  protected async describe(peer: RTCPeerConnection): Promise<string> {
    const gathered = new Promise<void>((resolve) => {
      peer.onicecandidate = ({ candidate }) => candidate || resolve();
    });
    await peer.setLocalDescription();
    await Promise.race([gathered, sleep(GATHER_MS)]);
    this.closed.throwIfAborted();
    return peer.localDescription?.sdp ?? "";
  }
}
