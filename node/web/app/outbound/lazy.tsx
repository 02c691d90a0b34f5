import { lazy } from "react";
import { withCatalogs } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import type { CallButtonProps } from "./CallButton";
import { useCallerIds } from "./callerIds";

export const loadDialer = () => withCatalogs(import("./DialerPage"), "dialer");
const Button = lazy(async () => ({ default: (await loadDialer()).CallButton }));

/** Calls a number, or opens the dialer without one. Nothing is loaded or shown for a user who cannot dial out. */
export function CallButton(props: CallButtonProps) {
  return useCallerIds()?.length ? (
    <Isolated>
      <Button {...props} />
    </Isolated>
  ) : null;
}
