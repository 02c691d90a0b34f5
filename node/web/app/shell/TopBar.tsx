import { SquarePen } from "lucide-react";
import { lazy, Suspense, useEffect } from "react";
import { NotificationsButton } from "@/agent";
import { useNewConversationOpen } from "@/conversation/drafts/compose";
import { useOutbox } from "@/conversation/outbox/store";
import { useRequiredQuestions } from "@/conversation/required";
import { useCan, useDirectory, useSession } from "@/data";
import { DemoPanel } from "@/demo/DemoPanel";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { destinationsFor } from "@/navigation/destinations";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage, preloadOnInput } from "@/navigation/lazyPage";
import { CallButton } from "@/outbound/lazy";
import { SearchBox } from "@/search/SearchBox";
import { Button, ErrorBoundary, IconButton, Logo, Tooltip, useIsPhone, useMediaQuery } from "@/ui";
import styles from "./AppShell.module.css";
import { StatusMenu } from "./StatusMenu";
import { UserMenu } from "./UserMenu";

const NewConversationDialog = lazy(async () => ({
  default: (await import("@/composer/NewConversationDialog")).NewConversationDialog,
}));

const SetupLink = lazy(async () => ({ default: (await import("@/settings/onboarding/SetupLink")).SetupLink }));

const RequiredDialog = lazy(async () => ({
  default: (await import("@/conversation/dialogs/required")).RequiredDialog,
}));

/** Any screen can resolve a conversation, and the question must outlast the user's leaving it. */
function RequiredQuestion() {
  const [question] = useRequiredQuestions();
  return (
    question && (
      <Isolated key={question.conversations[0]?.conversation} onError={() => question.answer()}>
        <RequiredDialog {...question} />
      </Isolated>
    )
  );
}

const OutboxButton = lazyPage(() => import("./OutboxButton"), "OutboxButton");

function Outbox() {
  // It is needed when the server can no longer provide it.
  useEffect(() => preloadOnInput(OutboxButton), []);
  const hasItems = useOutbox((items) => items.some(({ state }) => state !== "sent"));
  return (
    <ErrorBoundary fallback={null}>
      <Suspense>{hasItems && <OutboxButton />}</Suspense>
    </ErrorBoundary>
  );
}

function NewConversation() {
  const isOpen = useNewConversationOpen();
  const setOpen = (open: boolean) => useNewConversationOpen.setState(open, true);
  const isWide = useMediaQuery("(min-width: 1200px)");
  const label = t("shell.newConversation");
  const run = () => setOpen(true);
  useCommands([
    { id: "conversation.new", label, group: t("shell.group.general"), icon: SquarePen, shortcut: "c", run },
  ]);
  return (
    <>
      {isWide ? (
        <Tooltip content={label} shortcut="c">
          <Button icon={SquarePen} onPress={run}>
            {label}
          </Button>
        </Tooltip>
      ) : (
        <IconButton icon={SquarePen} label={label} shortcut="c" onPress={run} />
      )}
      {isOpen && (
        <Isolated onError={() => setOpen(false)}>
          <NewConversationDialog isOpen onOpenChange={setOpen} />
        </Isolated>
      )}
    </>
  );
}

export function TopBar() {
  const isPhone = useIsPhone();
  const isAgent = useCan("conversations:handle");
  const canSetUp = useCan("settings:write");
  const canSearch = destinationsFor(useSession().permissions).some(({ id }) => id === "search");
  const workspace = useDirectory().data?.workspace;
  return (
    <header className={styles.topBar}>
      <div className={styles.brand}>
        <span className={styles.logo}>
          <Logo size={26} />
        </span>
        {!isPhone && <span className="truncate">{workspace}</span>}
        <Isolated>
          <DemoPanel />
        </Isolated>
        {canSetUp && !isPhone && (
          <Isolated>
            <SetupLink />
          </Isolated>
        )}
      </div>
      {!isPhone && (
        <div className={styles.search}>
          {canSearch && (
            <Isolated>
              <SearchBox />
            </Isolated>
          )}
        </div>
      )}
      <div className={styles.tools}>
        <Outbox />
        {isAgent && (
          <>
            <NewConversation />
            <CallButton />
            <Isolated>
              <NotificationsButton />
              <StatusMenu />
            </Isolated>
          </>
        )}
        <UserMenu />
        <RequiredQuestion />
      </div>
    </header>
  );
}
