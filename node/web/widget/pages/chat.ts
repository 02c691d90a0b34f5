// `/chat#token=JWT`: the messenger as a whole page, for links and for the WebViews of native applications.

import { Emitter, NodePool, RestClient, readStored, writeStored } from "@kaiwa/sdk";
import relayUrl from "../../sdk/relay.worker.ts?worker&url";
import { signedTokens, subjectOf } from "../chat/token";
import type { Attributes, ChatContext, PageControls, Settings } from "../context";
import { form, h, memo, setChildren } from "../dom";
import { restoreChoice, setLanguage, t } from "../i18n";
import { Messenger } from "../messenger";
import { report } from "../parts";
import { panelView, refusalText } from "../views/panel";
import { followLanguage, setUpPage } from "./setup";

const STORAGE_KEY = "kaiwa:/chat";
const TOKEN_KEY = `${STORAGE_KEY}:token`;
const CUSTOMER_KEY = `${STORAGE_KEY}:customer`;
const query = new URLSearchParams(location.search);

/** Takes the token out of the address bar, where it could be seen or copied with the link. */
function takeTokenFromUrl(): string | undefined {
  const token = new URLSearchParams(location.hash.slice(1)).get("token")?.trim();
  if (token) history.replaceState(null, "", location.pathname + location.search);
  return token;
}

function askForToken(reason: string, submit: (token: string) => void): void {
  const input = h("textarea", { id: "login-token", rows: 4, required: true, autocomplete: "off", spellcheck: false });
  const login = form(
    { id: "login", className: "stack" },
    () => submit(input.value.trim()),
    h("h1", {}, t("home.title")),
    h("label", { className: "field" }, t("page.token"), input),
    h("p", { className: "error", role: "alert" }, reason),
    h("button", { className: "button primary" }, t("page.connect")),
  );
  setChildren(document.body, h("main", { className: "card" }, login));
  input.focus();
}

function controlsOf(messenger: Messenger): PageControls {
  let attributes: Attributes = {};
  const connected = new Emitter<[ChatContext]>();
  messenger.connected.subscribe((chat) => connected.emit(chat));
  messenger.options.attributes = () => attributes;
  return {
    get context() {
      return messenger.chat;
    },
    connected,
    unread: messenger.unreadChanged,
    identify(token, renew) {
      const previous = readStored(CUSTOMER_KEY);
      if (messenger.chat && previous !== subjectOf(token)) attributes = {};
      if (previous && previous !== subjectOf(token)) messenger.signOut();
      writeStored(CUSTOMER_KEY, subjectOf(token));
      setChildren(document.body, messenger.host);
      messenger.connect(signedTokens(token, renew));
    },
    signOut() {
      attributes = {};
      messenger.signOut();
    },
    setLanguage: (tag) => void setLanguage([tag, ...navigator.languages]),
    setTheme(theme) {
      messenger.theme = theme;
      messenger.update();
    },
    setAttributes: (added) => void Object.assign(attributes, added),
    setOptions(options) {
      Object.assign(messenger.options, options);
      messenger.update();
    },
  };
}

/** Gets the token from the URL, from before a reload, or from a form. */
function signInWithoutBridge(page: PageControls): void {
  const signIn = (token: string) => {
    writeStored(TOKEN_KEY, token);
    page.identify(token);
  };
  page.connected.subscribe(({ connection }) =>
    connection.statusChanged.subscribe((_status, error) => {
      if (!error) return;
      report(error);
      writeStored(TOKEN_KEY, null);
      askForToken(refusalText(error), signIn);
    }),
  );
  addEventListener("hashchange", () => {
    const token = takeTokenFromUrl();
    if (token) signIn(token);
  });
  const token = takeTokenFromUrl() ?? readStored<string>(TOKEN_KEY);
  if (token) signIn(token);
  else askForToken("", signIn);
}

async function main(): Promise<void> {
  const nodes = new NodePool(location.origin, relayUrl);
  const widget = query.get("widget")?.match(/^ten_\w+\/[\w%-]+$/)?.[0];
  const anonymous = new RestClient(nodes, { token: undefined });
  restoreChoice(STORAGE_KEY);
  const [settings] = await Promise.all([
    widget ? anonymous.json<Settings>("GET", `/v1/widgets/${widget}`).catch(report) : undefined,
    setUpPage(),
  ]);
  if (settings?.widget.languages) {
    restoreChoice(STORAGE_KEY, settings.widget.languages);
    await followLanguage();
  }
  const messenger = new Messenger({ nodes, storageKey: STORAGE_KEY, widget }, panelView);
  messenger.host.className = "full page";
  messenger.panel.setAttribute("role", "main");
  messenger.isOpen = true;
  messenger.theme = (["light", "dark", "auto"] as const).find((theme) => theme === query.get("theme"));
  messenger.configure(settings);
  // `alerts.ts` adds the number of unread replies, in one tab.
  const showTitle = memo((title: string) => Object.assign(document, { title }));
  messenger.rendered.subscribe(() => {
    showTitle(messenger.title);
    document.documentElement.dataset.theme = messenger.host.dataset.theme;
  });
  messenger.connected.subscribe(async ({ http }) => {
    if (settings) return;
    messenger.features = await http.json<Messenger["features"]>("GET", "/v1/me/chat-options").catch(report);
    messenger.update();
  });

  const page = controlsOf(messenger);
  if (!query.has("bridge")) {
    // A native application has its own alerts.
    messenger.connected.subscribe((chat) =>
      import("../alerts").then(({ mountAlerts }) => mountAlerts(messenger, chat), report),
    );
    return signInWithoutBridge(page);
  }
  document.body.append(messenger.host);
  (await import("../bridge")).connectBridge(page, takeTokenFromUrl());
}

void main();
