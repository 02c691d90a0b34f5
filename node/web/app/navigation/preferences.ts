import { create } from "zustand";
import { persist } from "zustand/middleware";
import { usePrintJob } from "@/ui";

export const THEMES = ["system", "light", "dark"] as const;

interface Preferences {
  theme: (typeof THEMES)[number];
  /** Whether shortcuts without a modifier work. Speech input can trigger them by accident (WCAG 2.1.4). */
  singleKeyShortcuts: boolean;
  /** Whether Enter sends a chat message or note. Otherwise it starts a new line, as in an email. */
  sendsOnEnter: boolean;
  /** Whether the inbox opens the next conversation when the user is done with one. */
  opensNext: boolean;
}

/** `public/theme.js` reads the theme from this key. */
const STORAGE_KEY = "kaiwa:appearance";

/** The settings of this browser. Change them with `usePreferences.setState`. */
export const usePreferences = create<Preferences>()(
  persist((): Preferences => ({ theme: "system", singleKeyShortcuts: true, sendsOnEnter: true, opensNext: false }), {
    name: STORAGE_KEY,
  }),
);

/** Applies changes to the preferences, including those made in other tabs. Paper always gets the light theme. */
export function watchPreferences(): void {
  function applyTheme() {
    const theme = usePrintJob.getState() ? "light" : usePreferences.getState().theme;
    dispatchEvent(new CustomEvent("kaiwa:theme", { detail: theme }));
  }
  usePreferences.subscribe(applyTheme);
  usePrintJob.subscribe(applyTheme);
  addEventListener("storage", (event) => {
    if (event.key === STORAGE_KEY) void usePreferences.persist.rehydrate();
  });
}
