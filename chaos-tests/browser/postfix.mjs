// Runs a Postfix server that accepts email for `staff.test` and stores it in one Maildir. Requires root.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { end } from "./chrome.mjs";
import { freePorts } from "./cluster.mjs";
import { soon } from "./scene.mjs";

const NOBODY = 65534;

const settings = (work) => `
compatibility_level = 3.6
queue_directory = ${work}/spool
data_directory = ${work}/data
command_directory = /usr/sbin
daemon_directory = /usr/lib/postfix/sbin
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
myhostname = mx.test
mydestination =
mynetworks = 127.0.0.0/8
alias_maps =
maillog_file = ${work}/postfix.log
maillog_file_prefixes = ${work}
disable_dns_lookups = yes
virtual_mailbox_domains = staff.test
virtual_mailbox_base = ${work}/boxes
virtual_mailbox_maps = static:inbox/
virtual_uid_maps = static:${NOBODY}
virtual_gid_maps = static:${NOBODY}
`;

/** Returns Debian's default `master.cf` services, without chroot and listening only on loopback. */
function services(port) {
  const lines = readFileSync("/usr/share/postfix/master.cf.dist", "utf8").split("\n").filter((line) => /^\w/.test(line));
  const internal = lines.map((line) => line.trim().split(/\s+/)).filter((words) => words.length >= 8 && words[1] !== "inet");
  return [`127.0.0.1:${port} inet n - n - - smtpd`, ...internal.map((words) => words.with(4, "n").join(" ")), ""].join("\n");
}

function decodedBody(message) {
  const at = message.indexOf("\n\n");
  const [encoding, body] = [/^content-transfer-encoding: (\S+)/im.exec(message.slice(0, at))?.[1], message.slice(at + 2)];
  if (encoding === "base64") return Buffer.from(body, "base64").toString();
  return encoding === "quoted-printable" ? decodeURIComponent(body.replaceAll("=\n", "").replaceAll("%", "%25").replaceAll("=", "%")) : body;
}

/** Starts the server until the scene ends. `receive(to, pattern)` waits for an email and returns the matching text. */
export async function startPostfix(scene) {
  const [work, port] = [join(scene.folder, "mail"), await freePorts()];
  for (const name of ["postfix", "spool", "data", "boxes"]) mkdirSync(join(work, name), { recursive: true });
  for (const folder of [scene.folder, work]) chmodSync(folder, 0o755);
  execFileSync("chown", ["postfix", join(work, "data")]);
  execFileSync("chown", [`${NOBODY}:${NOBODY}`, join(work, "boxes")]);
  const configuration = join(work, "postfix");
  writeFileSync(join(configuration, "main.cf"), settings(work));
  writeFileSync(join(configuration, "master.cf"), services(port));
  const server = spawn("postfix", ["-c", configuration, "start-fg"], { stdio: "ignore" });
  scene.after(() => {
    // The process is a wrapper script, and terminating it does not stop the server.
    spawnSync("postfix", ["-c", configuration, "stop"]);
    return end(server);
  });
  await soon("Postfix accepts connections", () => new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1").on("error", () => resolve(false)).on("close", () => resolve(false)).once("data", () => {
      resolve(true);
      socket.end("QUIT\r\n");
    });
  }));
  const inbox = join(work, "boxes/inbox/new");
  const messages = () => (existsSync(inbox) ? readdirSync(inbox) : []).map((name) => readFileSync(join(inbox, name), "utf8"));
  const find = (to, pattern) => messages().filter((message) => message.includes(`Delivered-To: ${to}\n`)).map((message) => pattern.exec(decodedBody(message))?.[0]).find(Boolean);
  return { url: `smtp://127.0.0.1:${port}`, receive: async (to, pattern) => (await soon(`an email to ${to}`, () => find(to, pattern))).found };
}
