// `/web/preview.js`: draws unsaved settings with the widget's own code, for the application's settings pages.

import { type FrameOf, NodePool, type Party } from "@kaiwa/sdk";
import { Chat } from "./chat/chat";
import type { Settings, Theme } from "./context";
import { h } from "./dom";
import { direction, setLanguage, t } from "./i18n";
import { Messenger } from "./messenger";
import { launcherView } from "./views/launcher";
import { panelView } from "./views/panel";

export { LANGUAGES } from "./i18n";
export { previewSurvey } from "./survey/preview";

export interface PreviewState {
  settings: Settings;
  language: string;
  view: "home" | "form" | "chat" | "launcher";
  theme?: Theme;
}

/** Returns a chat with a sample conversation. Its connection is never started. */
function sampleChat(messenger: Messenger): Chat {
  const [conversation, agent] = ["sample", "mia"];
  const chat = new Chat(messenger, { token: undefined });
  const { transcripts } = chat.connection;
  const add = (seq: number, author: Party, text: string) => {
    const content = { kind: "message", author, body: { text } } as const;
    transcripts.receive({ v: 1, type: "entry", conversation, seq, prev: seq - 1, at_ms: Date.now(), content });
  };
  add(1, { role: "customer" }, t("preview.question"));
  add(2, { role: "agent", agent }, t("preview.answer"));
  const state = { type: "conversation", conversation, agent, phase: "assigned" } as FrameOf<"conversation">;
  transcripts.receive(state);
  chat.conversations.set(conversation, state);
  chat.authors.profiles.set(agent, { agent, name: "Mia", bot: false });
  chat.current = conversation;
  return chat;
}

/** Shows an inert widget that fills `container`, which must be positioned. It makes no API requests. */
export function createPreview(container: HTMLElement) {
  const messenger = new Messenger(
    { nodes: new NodePool(location.origin), storageKey: "kaiwa:preview", close() {} },
    panelView,
  );
  const launcher = launcherView(messenger);
  messenger.rendered.subscribe(() => launcher.update(direction()));
  // Containment makes the stage the viewport of the widget's fixed elements.
  const stage = h("div", { inert: true }, messenger.host);
  Object.assign(stage.style, { position: "absolute", inset: "0", contain: "strict" });
  container.append(stage);
  let latest: PreviewState | undefined;

  return {
    async update(state: PreviewState): Promise<void> {
      latest = state;
      await setLanguage([state.language]);
      if (state !== latest) return;
      messenger.disconnect("detach");
      if (state.view === "chat") messenger.chat = sampleChat(messenger);
      messenger.isOpen = state.view !== "launcher";
      messenger.isWriting = state.view === "form";
      messenger.theme = state.theme;
      messenger.configure(state.settings);
    },
    destroy(): void {
      messenger.destroy();
      stage.remove();
    },
  };
}
