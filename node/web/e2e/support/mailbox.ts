import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import PostalMime, { type Email } from "postal-mime";
import { SMTPServer, type SMTPServerOptions } from "smtp-server";
import { waitFor } from "./wait";

export type ReceivedEmail = Email & { recipients: string[]; raw: Buffer };

/** An SMTP server that keeps what it receives. It permanently rejects addresses that start with `bounce`. */
export class Mailbox {
  readonly emails: ReceivedEmail[] = [];
  readonly #smtp: SMTPServer;

  /** With `onAuth`, the server requires a password or an access token. */
  constructor(onAuth?: SMTPServerOptions["onAuth"]) {
    this.#smtp = new SMTPServer({
      disabledCommands: onAuth ? ["STARTTLS"] : ["AUTH", "STARTTLS"],
      authMethods: ["PLAIN", "XOAUTH2"],
      onAuth,
      disableReverseLookup: true,
      closeTimeout: 1,
      onRcptTo: ({ address }, _session, done) => done(address.startsWith("bounce") ? new Error("No such user") : null),
      onData: async (stream, { envelope }, done) => {
        const recipients = envelope.rcptTo.map(({ address }) => address);
        const raw = await buffer(stream);
        this.emails.push({ ...(await PostalMime.parse(raw)), recipients, raw });
        done();
      },
    });
  }

  async start() {
    // A killed node resets its connections.
    this.#smtp.on("error", () => {});
    await once(this.#smtp.listen(0, "127.0.0.1"), "listening");
  }

  get url() {
    return `smtp://127.0.0.1:${(this.#smtp.server.address() as AddressInfo).port}`;
  }

  /** Waits for an email to `address` whose text contains `text`, and returns the newest one. */
  receive(address: string, text: string | RegExp = ""): Promise<ReceivedEmail> {
    const matches = (body = "") => (typeof text === "string" ? body.includes(text) : text.test(body));
    return waitFor(`an email to ${address} with "${text}"`, () =>
      this.emails.findLast((email) => email.recipients.includes(address) && matches(email.text)),
    );
  }

  stop() {
    return new Promise<void>((done) => this.#smtp.close(done));
  }
}
