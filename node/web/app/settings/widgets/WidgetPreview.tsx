import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { LANGUAGES, language, t } from "@/i18n";
import { Loaded } from "@/settings/kit";
import { Select } from "@/ui";
import styles from "./Widgets.module.css";

type Widget = Schemas["Widget"];

/** What the preview uses of the widget's modules in `assets/`, which are served without bundling. */
interface WidgetCode {
  words: (languages: string[]) => { chat: string; greeting: string };
  own: (texts: Record<string, string> | undefined, code: string, fallback: string) => string;
  build: (
    messages: object,
    content: { title: string; greeting: string; fields: Schemas["WidgetField"][] },
  ) => HTMLElement;
  inkOn: (color: string) => string;
}

const CONFINED = `
  :host { position: absolute; z-index: 0; width: min(24rem, 100% - 2rem); }
  #panel { position: absolute; inset: auto 0 4.25rem; width: auto; height: 460px; border-radius: 14px; }`;

async function loadWidget() {
  const modules = await Promise.all(
    ["/web/talk.js", "/web/words.js", "/web/widget.js"].map((url) => import(/* @vite-ignore */ url)),
  );
  const texts = await Promise.all(["/web/kaiwa.css", "/web/widget.css"].map(async (url) => (await fetch(url)).text()));
  const sheets = await Promise.all([...texts, CONFINED].map((text) => new CSSStyleSheet().replace(text)));
  return { ...(Object.assign({}, ...modules) as WidgetCode), sheets };
}

function element(properties: Partial<HTMLElement>, ...children: Node[]) {
  const created = Object.assign(document.createElement("div"), properties);
  created.append(...children);
  return created;
}

function render(
  { words, own, build, inkOn, sheets }: Awaited<ReturnType<typeof loadWidget>>,
  widget: Widget,
  code: string,
) {
  const messages = words([code]);
  const chat = build(messages, {
    title: own(widget.title, code, messages.chat),
    greeting: own(widget.greeting, code, messages.greeting),
    fields: widget.fields ?? [],
  });
  chat.querySelector("#begin")?.removeAttribute("hidden");
  const host = element({ lang: code, inert: true, ariaHidden: "true" });
  host.dataset.side = widget.position ?? "end";
  if (widget.color && CSS.supports("color", widget.color)) {
    host.style.setProperty("--accent", widget.color);
    host.style.setProperty("--accent-ink", inkOn(widget.color));
  }
  const root = host.attachShadow({ mode: "open" });
  root.adoptedStyleSheets = sheets;
  root.append(element({ id: "panel" }, chat), element({ id: "bubble" }, element({ className: "sign" })));
  return host;
}

/** Draws unsaved settings with the widget's own code and styles, so that the preview cannot differ from it. */
export function WidgetPreview({ widget }: { widget: Widget }) {
  const query = useQuery({ queryKey: ["widget-code"], queryFn: loadWidget, staleTime: Number.POSITIVE_INFINITY });
  const [code, setCode] = useState<string>(language);
  return (
    <>
      <div className={styles.heading}>
        <h2>{t("widgets.preview")}</h2>
        <Select
          aria-label={t("widgets.preview.language")}
          size="sm"
          items={Object.entries(LANGUAGES).map(([id, label]) => ({ id, label }))}
          value={code}
          onChange={setCode}
        />
      </div>
      <Loaded query={query}>
        {(loaded) => (
          <div
            role="img"
            aria-label={t("widgets.preview")}
            className={styles.stage}
            ref={(stage) => stage?.replaceChildren(render(loaded, widget, code))}
          />
        )}
      </Loaded>
    </>
  );
}
