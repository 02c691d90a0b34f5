import { type Schemas, sleep } from "@kaiwa/sdk";
import { createStore } from "zustand";
import { ApiError, api, unwrap } from "@/data";

/** How long to wait for a STUN or TURN server that does not respond. */
const GATHER_MS = 8000;
const RETRY_MS = 1000;

interface CallState {
  /** An `idle` call is not shown: another tab or a desk phone has it. `blocked` means that it has no microphone. */
  phase: "idle" | "ringing" | "connecting" | "connected" | "blocked";
  isMuted: boolean;
  /** When media first flowed, in Unix milliseconds. */
  connectedAt?: number;
  local?: MediaStream;
  remote?: MediaStream;
}

/** The agent's end of a WebRTC connection. Its pending steps throw once it is closed. */
export abstract class Call {
  readonly store = createStore<CallState>(() => ({ phase: "idle", isMuted: false }));
  protected readonly conversation: string;
  readonly #lifetime = new AbortController();
  protected readonly closed = this.#lifetime.signal;
  #peer: RTCPeerConnection | undefined;

  constructor(conversation: string) {
    this.conversation = conversation;
  }

  /** Connects. Failures are reported to the user. */
  abstract start(): Promise<void>;

  /** Ends the call for both parties. */
  abstract hangUp(): void;

  setMuted(isMuted: boolean): void {
    for (const track of this.store.getState().local?.getAudioTracks() ?? []) track.enabled = !isMuted;
    this.store.setState({ isMuted });
  }

  /** Releases the devices and the connection. */
  close(): void {
    this.#lifetime.abort();
    for (const track of this.store.getState().local?.getTracks() ?? []) track.stop();
    this.#peer?.close();
  }

  /** Opens the microphone and optionally the camera, and returns whether the call can go on. */
  protected async capture(video: boolean): Promise<boolean> {
    const local = await navigator.mediaDevices?.getUserMedia({ audio: true, video }).catch(() => undefined);
    this.store.setState({ local });
    if (this.closed.aborted) this.close(); // The call ended while the browser was asking.
    return local !== undefined && !this.closed.aborted;
  }

  /** Fetches the ICE servers, waiting out an outage. */
  protected async fetchSetup(): Promise<Schemas["CallSetup"]> {
    const params = { path: { conversation: this.conversation } };
    for (;;) {
      try {
        return await unwrap(api.GET("/v1/conversations/{conversation}/call", { params, signal: this.closed }));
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
    this.#peer?.close();
    const peer = new RTCPeerConnection({ iceServers: ice_servers, iceTransportPolicy: relay_only ? "relay" : "all" });
    this.#peer = peer;
    const { local } = this.store.getState();
    if (local) for (const track of local.getTracks()) peer.addTrack(track, local);
    peer.ontrack = ({ track, streams }) => this.store.setState({ remote: streams[0] ?? new MediaStream([track]) });
    peer.addEventListener("connectionstatechange", () => {
      if (peer.connectionState !== "connected") this.store.setState({ phase: "connecting" });
      else this.store.setState(({ connectedAt = Date.now() }) => ({ phase: "connected", connectedAt }));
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
