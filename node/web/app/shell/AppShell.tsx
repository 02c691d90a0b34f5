import { Outlet, useLocation } from "@tanstack/react-router";
import { Printer, Undo2 } from "lucide-react";
import { type ReactElement, useEffect } from "react";
import { ConnectionBanner } from "@/agent";
import { watchOutbox } from "@/conversation/outbox/watch";
import { t } from "@/i18n";
import { listenForShortcuts, useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { CommandMenu } from "@/search/CommandMenu";
import { printPage, toast } from "@/ui";
import styles from "./AppShell.module.css";
import { NavigationRail } from "./NavigationRail";
import { Offers } from "./Offers";
import { TopBar } from "./TopBar";

/** Background work waits this long for the first screen. */
const SETTLE_MS = 3000;
const CONVERSATION_PATH = /^\/(inbox\/[^/]+|conversations)\/[^/]+/;

/** The frame around every signed-in page. */
export function AppShell(): ReactElement {
  const showsConversation = useLocation({ select: ({ pathname }) => CONVERSATION_PATH.test(pathname) });
  useEffect(listenForShortcuts, []);
  useEffect(watchOutbox, []);
  useEffect(() => {
    const prepare = () => import("@/offline").then(({ prepareForOffline }) => prepareForOffline(), console.warn);
    const timer = setTimeout(prepare, SETTLE_MS);
    return () => clearTimeout(timer);
  }, []);
  const group = t("shell.group.general");
  useCommands([
    { id: "undo", label: t("shell.undo"), group, icon: Undo2, shortcut: "z", searchOnly: true, run: toast.undo },
    { id: "print", label: t("ui.print.page"), group, icon: Printer, shortcut: "mod+p", run: () => printPage() },
  ]);
  return (
    <div className={styles.shell} data-conversation={showsConversation || undefined}>
      <a href="#main" className={styles.skip}>
        {t("shell.skip")}
      </a>
      <TopBar />
      <NavigationRail />
      <main id="main" tabIndex={-1} className={styles.main}>
        <Outlet />
      </main>
      <Isolated>
        <Offers />
      </Isolated>
      <ConnectionBanner />
      <Isolated>
        <CommandMenu />
      </Isolated>
    </div>
  );
}
