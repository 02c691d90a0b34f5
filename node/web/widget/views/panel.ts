import type { ApiError } from "@kaiwa/sdk";
import { X } from "lucide";
import { h, iconButton, memo, setChildren, setText } from "../dom";
import { errorText, locale, localized, t } from "../i18n";
import type { Messenger } from "../messenger";
import { report } from "../parts";
import { acceptFiles } from "./attachments";
import { homeHeader, homeScreen } from "./home";
import { childScope, type Screen } from "./view";

/** Returns whether the server refused the token itself, as opposed to blocking or limiting its customer. */
export const isTokenRefusal = ({ code }: ApiError) => !["blocked", "rate_limited"].includes(code);
export const refusalText = (error: ApiError) => (isTokenRefusal(error) ? t("error.session") : errorText(error));

function bannerContent(
  messenger: Messenger,
  isOffline: boolean,
): [text: string | undefined, action: "retry" | "dismiss" | "none"] {
  const { chat, notice, options } = messenger;
  const retry = options.ensureConnected ? "retry" : "none";
  if (chat?.refusal) return [refusalText(chat.refusal), isTokenRefusal(chat.refusal) ? retry : "none"];
  if (chat?.isThrottled) return [t("error.rate_limited"), "none"];
  if (isOffline || chat?.connection.status === "reconnecting") return [t("status.reconnecting"), "none"];
  return [notice, chat ? "dismiss" : retry];
}

const loadingScreen = (messenger: Messenger): Screen => ({ header: homeHeader(messenger), element: h("div") });

/** Fills the panel with the current screen and the banner, and keeps the focus in it when the screen changes. */
export function panelView(messenger: Messenger) {
  const { panel, root, signal } = messenger;
  const page = h("div", { id: "page" });
  const banner = h("div", { id: "banner", role: "status" });
  const notice = h("p", { id: "notice", role: "note", dir: "auto", tabIndex: 0 });
  panel.append(page);
  acceptFiles(messenger, page);

  // A socket notices a lost network only after a missed heartbeat. `navigator.onLine` can be false on a working one.
  let isOffline = false;
  const onNetwork = ({ type }: Event) => {
    isOffline = type === "offline";
    messenger.update();
  };
  for (const type of ["offline", "online"]) addEventListener(type, onNetwork, { signal });

  const retry = () => {
    messenger.notify();
    void messenger.options.ensureConnected?.();
  };
  const showBanner = memo((...[text, action]: ReturnType<typeof bannerContent>) =>
    setChildren(
      banner,
      text && h("p", {}, text),
      text && action === "retry" && h("button", { className: "chip", onclick: retry }, t("common.retry")),
      text && action === "dismiss" && iconButton(X, t("common.dismiss"), { onclick: () => messenger.notify() }),
    ),
  );

  let conversation: typeof import("./conversation") | undefined;
  let hasFailed = false;
  // This starts before a conversation needs it, because the node that serves it may be gone by then.
  const loadConversation = memo(() =>
    import("./conversation").then(
      (loaded) => {
        conversation = loaded;
        if (root.activeElement === panel) messenger.focus();
        else messenger.update();
      },
      (error) => {
        report(error);
        hasFailed = true;
        messenger.update();
      },
    ),
  );

  let scope: AbortController | undefined;
  const screenFor = memo((..._dependencies: unknown[]) => {
    const { chat } = messenger;
    scope?.abort();
    scope = childScope(signal);
    if (!chat?.current) return homeScreen(messenger, scope.signal);
    return conversation?.conversationScreen(messenger, chat, chat.current, scope.signal) ?? loadingScreen(messenger);
  });

  function focus() {
    // On a touch screen, focusing a field would cover half of the panel with the keyboard.
    const field = matchMedia("(pointer: coarse)").matches
      ? null
      : page.querySelector<HTMLElement>("#text, #start-form :invalid, #start-text, #new-chat");
    (field ?? panel).focus({ preventScroll: true });
  }

  function update() {
    const { chat, isOpen, settings, options } = messenger;
    panel.hidden = !isOpen;
    if (isOpen || chat) void loadConversation();
    if (chat?.current) messenger.isWriting = undefined;
    // Most visitors never open the panel, and should not pay for its elements and images.
    if (!isOpen && !scope) return;
    const hadFocus = panel.contains(root.activeElement);
    const appearance = JSON.stringify([settings?.widget, settings?.logo_url]);
    const id = chat?.current;
    const screen = screenFor(id && chat, id && conversation, id, locale, appearance, options.close);
    panel.setAttribute("aria-label", messenger.title);
    setText(notice, localized(settings?.widget.notice, settings?.widget.default_language)?.trim());
    setChildren(page, screen.header, banner, notice.firstChild && notice, chat?.slots.top, screen.element);
    if (hasFailed) showBanner(t("error.reload"), "none");
    else showBanner(...bannerContent(messenger, isOffline));
    screen.update?.();
    if (hadFocus && !root.activeElement) focus();
  }

  return { update, focus, isReady: () => Boolean(conversation) };
}
