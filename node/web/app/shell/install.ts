import { create } from "zustand";

/** Holds the browser's offer to install the application. Only Chromium makes one, and only once per page. */
export const useInstallPrompt = create<{ install?: () => void }>(() => ({}));

addEventListener("beforeinstallprompt", (event) => {
  useInstallPrompt.setState({
    install() {
      useInstallPrompt.setState({ install: undefined });
      if ("prompt" in event && typeof event.prompt === "function") event.prompt();
    },
  });
});
