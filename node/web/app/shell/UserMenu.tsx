import { useNavigate } from "@tanstack/react-router";
import { Bell, Download, Keyboard, Languages, LogOut, Monitor, Moon, Signature, Sun, UserRound } from "lucide-react";
import { lazy, useState } from "react";
import { Button } from "react-aria-components";
import { SignatureDialog } from "@/composer/email/lazy";
import { hasDrafts } from "@/conversation/drafts/drafts";
import { useOutbox } from "@/conversation/outbox/store";
import { errorMessage, signOut, useAgentState, useCan, useSession } from "@/data";
import { LANGUAGES, language, nativeName, setLanguage, t } from "@/i18n";
import { useCommand, useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { THEMES, usePreferences } from "@/navigation/preferences";
import { Avatar, ConfirmDialog, Menu, MenuItem, MenuSection, MenuSeparator, MenuTrigger, toast } from "@/ui";
import styles from "./AppShell.module.css";
import { useInstallPrompt } from "./install";

const ShortcutsDialog = lazy(async () => ({ default: (await import("./ShortcutsDialog")).ShortcutsDialog }));
const THEME_ICONS = { system: Monitor, light: Sun, dark: Moon };

export function UserMenu() {
  const { name, email } = useSession();
  const navigate = useNavigate();
  const currentTheme = usePreferences((state) => state.theme);
  const { install } = useInstallPrompt();
  const myPerformance = useCommand("agent.performance");
  const [showsHelp, setShowsHelp] = useState(false);
  const canSign = useCan("conversations:handle");
  const [isSigning, setSigning] = useState(false);
  const [isConfirming, setConfirming] = useState(false);
  const [losesText, setLosesText] = useState(false);
  const isChatting = useAgentState(({ active }) =>
    Object.values(active).some(({ live, phase }) => live && phase === "assigned"),
  );
  function requestSignOut() {
    const hasText = hasDrafts() || useOutbox.getState().some(({ state }) => state !== "sent");
    setLosesText(hasText);
    if (hasText || isChatting) setConfirming(true);
    else signOut().catch((error) => toast.error(t("shell.signOutFailed"), { description: errorMessage(error) }));
  }
  const group = t("shell.group.general");
  useCommands([
    {
      id: "go.account",
      label: t("shell.goTo", { page: t("shell.account") }),
      group: t("shell.group.navigation"),
      icon: UserRound,
      shortcut: "g a",
      run: () => navigate({ to: "/account" }),
    },
    {
      id: "go.notifications",
      label: t("shell.goTo", { page: t("agent.notice.preferences") }),
      group: t("shell.group.navigation"),
      icon: Bell,
      run: () => navigate({ to: "/account/notifications" }),
    },
    { id: "help", label: t("shell.shortcuts"), group, icon: Keyboard, shortcut: "?", run: () => setShowsHelp(true) },
    ...THEMES.filter((theme) => theme !== currentTheme).map((theme) => ({
      id: `theme.${theme}`,
      label: t("shell.setTheme", { theme: t(`shell.theme.${theme}`) }),
      group,
      keywords: t("shell.keywords.theme"),
      icon: THEME_ICONS[theme],
      run: () => usePreferences.setState({ theme }),
    })),
    ...LANGUAGES.filter((code) => code !== language).map((code) => ({
      id: `language.${code}`,
      label: `${t("shell.language")}: ${nativeName(code)}`,
      group,
      searchOnly: true,
      run: () => setLanguage(code),
    })),
    { id: "signOut", label: t("shell.signOut"), group, icon: LogOut, destructive: true, run: requestSignOut },
  ]);
  useCommands(
    [
      {
        id: "signature",
        label: t("agent.signature.edit"),
        keywords: t("agent.signature.keywords"),
        group,
        icon: Signature,
        searchOnly: true,
        run: () => setSigning(true),
      },
    ],
    canSign,
  );

  return (
    <>
      <MenuTrigger>
        <Button aria-label={t("shell.userMenu", { name })} className={styles.user}>
          <Avatar name={name} />
        </Button>
        <Menu
          placement="bottom end"
          header={
            <div className={styles.identity}>
              <strong className="truncate">{name}</strong>
              <span className="truncate">{email}</span>
            </div>
          }
        >
          <MenuItem icon={UserRound} href="/account">
            {t("shell.account")}
          </MenuItem>
          {myPerformance && (
            <MenuItem icon={myPerformance.icon} onAction={myPerformance.run}>
              {myPerformance.label}
            </MenuItem>
          )}
          <MenuItem icon={Bell} href="/account/notifications">
            {t("agent.notice.preferences")}
          </MenuItem>
          <MenuItem icon={Keyboard} shortcut="?" onAction={() => setShowsHelp(true)}>
            {t("shell.shortcuts")}
          </MenuItem>
          {install && (
            <MenuItem icon={Download} onAction={install}>
              {t("shell.install")}
            </MenuItem>
          )}
          <MenuSeparator />
          <MenuSection title={t("shell.theme")} selectionMode="single" selectedKeys={[currentTheme]}>
            {THEMES.map((theme) => (
              <MenuItem
                key={theme}
                id={theme}
                icon={THEME_ICONS[theme]}
                onAction={() => usePreferences.setState({ theme })}
              >
                {t(`shell.theme.${theme}`)}
              </MenuItem>
            ))}
          </MenuSection>
          <MenuSection title={t("shell.language")} selectionMode="single" selectedKeys={[language]}>
            {LANGUAGES.map((code) => (
              <MenuItem
                key={code}
                id={code}
                lang={code}
                icon={Languages}
                onAction={() => code !== language && setLanguage(code)}
              >
                {nativeName(code)}
              </MenuItem>
            ))}
          </MenuSection>
          <MenuSeparator />
          <MenuItem icon={LogOut} onAction={requestSignOut}>
            {t("shell.signOut")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      <ConfirmDialog
        isDanger
        title={t(losesText ? "shell.unsent.title" : "shell.chatting.title")}
        confirmLabel={t("shell.signOut")}
        isOpen={isConfirming}
        onOpenChange={setConfirming}
        onConfirm={signOut}
      >
        {losesText && t("shell.unsent.detail")} {isChatting && t("shell.chatting.detail")}
      </ConfirmDialog>
      {isSigning && (
        <Isolated onError={() => setSigning(false)}>
          <SignatureDialog onClose={() => setSigning(false)} />
        </Isolated>
      )}
      {showsHelp && (
        <Isolated onError={() => setShowsHelp(false)}>
          <ShortcutsDialog onOpenChange={setShowsHelp} />
        </Isolated>
      )}
    </>
  );
}
