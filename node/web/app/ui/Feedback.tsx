import clsx from "clsx";
import {
  CircleAlert,
  CircleCheck,
  Info,
  Lock,
  type LucideIcon,
  RotateCw,
  TriangleAlert,
  WifiOff,
  X,
} from "lucide-react";
import { Component, type ReactNode } from "react";
import { ApiError, errorMessage } from "@/data";
import { t } from "@/i18n";
import { Button, IconButton } from "./Button";
import styles from "./Feedback.module.css";
import { isChunkError, reloadWhenReachable } from "./recovery";
import type { Tone } from "./types";

const TONE_ICONS = {
  neutral: Info,
  accent: Info,
  info: Info,
  note: Lock,
  success: CircleCheck,
  warning: TriangleAlert,
  danger: CircleAlert,
};

interface BannerProps {
  tone?: Tone;
  icon?: LucideIcon;
  title?: string;
  action?: ReactNode;
  onDismiss?: () => void;
  className?: string;
  children?: ReactNode;
}

/** A message within the page. Screen readers announce a `danger` banner at once. */
export function Banner({
  tone = "info",
  icon: Icon = TONE_ICONS[tone],
  title,
  action,
  onDismiss,
  className,
  children,
}: BannerProps) {
  return (
    <div role={tone === "danger" ? "alert" : "status"} data-tone={tone} className={clsx(styles.banner, className)}>
      <div className={styles.bannerMessage}>
        <Icon />
        <div>
          {title && <p className={styles.title}>{title}</p>}
          {children}
        </div>
      </div>
      {action}
      {onDismiss && <IconButton icon={X} size="sm" label={t("ui.dismiss")} onPress={onDismiss} />}
    </div>
  );
}

interface EmptyStateProps {
  icon?: LucideIcon;
  title: string;
  description?: ReactNode;
  action?: ReactNode;
  tone?: Tone;
  compact?: boolean;
  className?: string;
}

/** Fills a pane that has no content. The description or action names the next step. */
export function EmptyState({
  icon: Icon,
  title,
  description,
  action,
  tone = "neutral",
  compact,
  className,
}: EmptyStateProps) {
  return (
    <div
      role={tone === "danger" ? "alert" : undefined}
      className={clsx(styles.empty, compact && styles.compact, className)}
    >
      {Icon && (
        <span className={styles.emblem} data-tone={tone}>
          <Icon size={compact ? 16 : 22} />
        </span>
      )}
      <p className={styles.title}>{title}</p>
      {description && <p className={styles.description}>{description}</p>}
      {action && <div className={styles.actions}>{action}</div>}
    </div>
  );
}

interface ErrorStateProps {
  error?: unknown;
  title?: string;
  onRetry?: () => unknown;
  compact?: boolean;
  className?: string;
}

/** Fills a pane whose data or code failed to load. */
export function ErrorState({ error, title = t("ui.error"), onRetry, ...props }: ErrorStateProps) {
  const needsReload = isChunkError(error);
  const isForbidden = error instanceof ApiError && error.status === 403;
  // A lost connection fails many parts of a page at once, and they recover with it.
  const isOffline = error instanceof ApiError && error.code === "network";
  const retry = needsReload ? reloadWhenReachable : !isForbidden && onRetry;
  return (
    <EmptyState
      {...props}
      tone={isOffline ? undefined : "danger"}
      icon={isForbidden ? Lock : isOffline ? WifiOff : CircleAlert}
      title={title}
      description={needsReload ? t("ui.chunkError") : error != null && errorMessage(error)}
      action={
        retry && (
          <Button icon={RotateCw} size={props.compact ? "sm" : "md"} onPress={() => retry()}>
            {t(needsReload ? "ui.reload" : "common.retry")}
          </Button>
        )
      }
    />
  );
}

interface ErrorBoundaryProps {
  /** Defaults to a compact `ErrorState` with a button to try again. */
  fallback?: ReactNode;
  /** The children are rendered again when this changes. */
  resetKey?: unknown;
  onError?: (error: unknown) => void;
  children: ReactNode;
}

/** Confines a rendering error to one part of the page. */
export class ErrorBoundary extends Component<ErrorBoundaryProps> {
  override state: { failure?: { error: unknown } } = {};

  static getDerivedStateFromError(error: unknown) {
    return { failure: { error } };
  }

  override componentDidCatch(error: unknown) {
    this.props.onError?.(error);
  }

  override componentDidUpdate(previous: ErrorBoundaryProps) {
    if (this.state.failure && previous.resetKey !== this.props.resetKey) this.reset();
  }

  private reset = () => this.setState({ failure: undefined });

  override render() {
    if (!this.state.failure) return this.props.children;
    if (this.props.fallback !== undefined) return this.props.fallback;
    return <ErrorState compact error={this.state.failure.error} onRetry={this.reset} />;
  }
}
