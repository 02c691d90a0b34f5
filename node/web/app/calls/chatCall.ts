import { apiFetch, getConnection, useAgentState } from "@/data";
import { CALL_MARKER } from "@/data/callMarker";
import { t } from "@/i18n";
import { formatClock, toast } from "@/ui";
import { type CallFailure, type CallRequest, SignaledCall } from "../../sdk/call/signaled";
import type { UntrustedSignal } from "../../sdk/signals";
import { updateInCallFlag } from "./activity";
import { openMicrophone } from "./devices";
import { addNote, isHandling, useChatCalls } from "./state";

/** The assignee's end of a call in a chat. */
export class ChatCall extends SignaledCall {
  constructor(request: CallRequest) {
    super(request, getConnection(), { fetch: apiFetch });
  }

  override async start(): Promise<void> {
    const { kind } = this.request;
    await super.start();
    addEventListener("beforeunload", (event) => event.preventDefault(), { signal: this.closed });
    updateInCallFlag(this.conversation);
    if (kind === "screen" || (await this.capture(kind))) this.repeat({ type: "ring", kind });
    else this.end("denied");
  }

  protected override openDevices = openMicrophone;

  protected mayContinue(): boolean {
    return isHandling(useAgentState.getState().active[this.conversation]);
  }

  protected async receive({ type, tab, sdp }: UntrustedSignal): Promise<void> {
    if (this.tab && tab !== this.tab) return;
    if (type === "end") return this.end(this.tab ? undefined : "declined");
    if (type !== "offer" || this.tab || !tab || typeof tab !== "string" || typeof sdp !== "string") return;
    this.tab = tab;
    this.repeat(undefined);
    this.update({ phase: "connecting" });
    await this.announce(CALL_MARKER);
    const peer = await this.openPeer();
    await peer.setRemoteDescription({ type, sdp });
    this.repeat({ type: "answer", sdp: await this.describe(peer) });
  }

  protected ended(failure?: CallFailure): void {
    useChatCalls.setState((all) => all.filter((request) => request !== this.request), true);
    updateInCallFlag(this.conversation);
    if (failure) (failure === "declined" ? toast : toast.error)(t(`calls.ended.${failure}`));
    const { connectedAt } = this.state;
    if (!connectedAt) return;
    const kind = t(`calls.kind.${this.request.kind}`);
    addNote(this.conversation, t("calls.log", { kind, duration: formatClock(Date.now() - connectedAt) }));
  }
}
