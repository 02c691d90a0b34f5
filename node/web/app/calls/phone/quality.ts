/** The WebRTC statistics of an audio connection at one moment. */
export interface Sample {
  /** Cumulative counts of packets. */
  received: number;
  lost: number;
  /** The fraction of sent packets that the other end last reported as lost. */
  sentLoss: number;
  jitterMs: number;
  roundTripMs: number;
}

export interface Quality extends Pick<Sample, "jitterMs" | "roundTripMs"> {
  rating: "good" | "fair" | "poor";
  /** The fraction of packets lost in the worse direction. */
  loss: number;
}

/** The highest values of each rating. ITU-T G.114 recommends a one-way delay below 150 ms. */
const LIMITS = [
  { rating: "good", loss: 0.01, jitterMs: 30, roundTripMs: 300 },
  { rating: "fair", loss: 0.05, jitterMs: 60, roundTripMs: 500 },
] as const;

export function sampleOf(report: RTCStatsReport): Sample {
  const all = [...report.values()];
  const inbound = all.find(({ type }) => type === "inbound-rtp");
  const path = all.find(({ type, nominated }) => type === "candidate-pair" && nominated);
  return {
    received: inbound?.packetsReceived ?? 0,
    lost: inbound?.packetsLost ?? 0,
    sentLoss: all.find(({ type }) => type === "remote-inbound-rtp")?.fractionLost ?? 0,
    jitterMs: (inbound?.jitter ?? 0) * 1000,
    roundTripMs: (path?.currentRoundTripTime ?? 0) * 1000,
  };
}

/** Rates the connection between two samples. */
export function qualityBetween(first: Sample, last: Sample): Quality {
  const { jitterMs, roundTripMs } = last;
  // The count of lost packets falls when late ones arrive.
  const [received, lost] = [last.received - first.received, Math.max(0, last.lost - first.lost)];
  const loss = Math.max(received > 0 ? lost / (lost + received) : 1, last.sentLoss);
  const best = LIMITS.find((max) => loss <= max.loss && jitterMs <= max.jitterMs && roundTripMs <= max.roundTripMs);
  return { rating: best?.rating ?? "poor", loss, jitterMs, roundTripMs };
}
