import { lazy } from "react";
import { withCatalogs } from "@/i18n";

// The parts share one chunk, so the phone is loaded while the first call rings.
const load = () => withCatalogs(import("./phone"), "softphone", "dialer");

export const PhonePanel = lazy(async () => ({ default: (await load()).PhonePanel }));
export const CallerMatches = lazy(async () => ({ default: (await load()).CallerMatches }));
export const AudioSettingsDialog = lazy(async () => ({ default: (await load()).AudioSettingsDialog }));
