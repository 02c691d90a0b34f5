import { useState } from "react";
import { t } from "@/i18n";
import { Select, TextField } from "@/ui";
import styles from "./Mailboxes.module.css";

const PORTS = { imap: { tls: "993", starttls: "143" }, smtp: { tls: "465", starttls: "587" } };
const SECURITY = [
  { id: "tls", label: "SSL/TLS" },
  { id: "starttls", label: "STARTTLS" },
] as const;

interface Server {
  host: string;
  port: string;
  security: "tls" | "starttls";
  /** The URL's path and query, which the form leaves as they are. */
  rest: string;
}

export function parseServer(url: string): Server {
  const [, tls, host = "", port = "", rest = ""] = /^\w{4}(s?):\/\/(\[.*\]|[^:/?]*):?(\d*)(.*)$/.exec(url) ?? [];
  return { host, port, security: tls ? "tls" : "starttls", rest };
}

interface ServerFieldsProps {
  protocol: "imap" | "smtp";
  defaultUrl: string;
  onChange: (url: string) => void;
}

/** Edits a server's URL as the host, port and encryption that providers publish. */
export function ServerFields({ protocol, defaultUrl, onChange }: ServerFieldsProps) {
  const [server, setServer] = useState(() => parseServer(defaultUrl));
  const ports = PORTS[protocol];
  function change(changed: Partial<Server>) {
    const next = { ...server, ...changed };
    setServer(next);
    onChange(
      `${protocol}${next.security === "tls" ? "s" : ""}://${next.host}${next.port && `:${next.port}`}${next.rest}`,
    );
  }
  return (
    <fieldset className={styles.server} aria-label={protocol.toUpperCase()}>
      <TextField
        isRequired
        autoComplete="off"
        inputMode="url"
        label={t(`mailboxes.server.${protocol}`)}
        value={server.host}
        onChange={(host) => change({ host: host.trim() })}
        validate={(host) => (/^(\[.+\]|[^\s:/@?]*)$/.test(host) ? null : t("mailboxes.server.invalid"))}
      />
      <TextField
        type="number"
        min={1}
        max={65535}
        label={t("mailboxes.server.port")}
        value={server.port}
        onChange={(port) =>
          change({ port, security: SECURITY.find(({ id }) => ports[id] === port)?.id ?? server.security })
        }
      />
      <Select
        label={t("mailboxes.server.security")}
        items={SECURITY}
        value={server.security}
        onChange={(security) =>
          change({ security, port: server.port === ports[server.security] ? ports[security] : server.port })
        }
      />
    </fieldset>
  );
}
