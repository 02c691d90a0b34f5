import type { Schemas } from "../types";

/** How far a request's timestamp may differ from this machine's clock. It limits replay attacks. */
const TOLERANCE_S = 300;

/** A request that kaiwa did not sign with your secret, or that is too old. Respond with status 401. */
export class SignatureError extends Error {
  override readonly name = "SignatureError";
}

/** The headers of a Fetch API request, or of a Node.js or Express request. */
export type RequestHeaders = Headers | Record<string, string | string[] | undefined>;

/**
 * Verifies a webhook request (https://www.standardwebhooks.com) and returns its events: one, or several in a batch.
 * `body` must be exactly as it was received, and `secret` starts with `whsec_`. Throws a `SignatureError`.
 */
export async function verifyWebhook(
  body: string | Uint8Array | ArrayBuffer,
  headers: RequestHeaders,
  secret: string,
): Promise<Schemas["Event"][]> {
  return [await verify(body, headers, secret)].flat() as Schemas["Event"][];
}

/** Like `verifyWebhook`, for the request that a webhook bot receives. */
export async function verifyBotRequest(
  body: string | Uint8Array | ArrayBuffer,
  headers: RequestHeaders,
  secret: string,
): Promise<Schemas["BotRequest"]> {
  return (await verify(body, headers, secret)) as Schemas["BotRequest"];
}

async function verify(
  body: string | Uint8Array | ArrayBuffer,
  headers: RequestHeaders,
  secret: string,
): Promise<unknown> {
  if (!/^whsec_.{32,}/.test(secret)) throw new TypeError("the secret must be whsec_ and at least 24 bytes in Base64");
  const isBinary = body instanceof ArrayBuffer || ArrayBuffer.isView(body);
  if (typeof body !== "string" && !isBinary) throw new TypeError("pass the raw body, not parsed JSON");
  const text = typeof body === "string" ? body : new TextDecoder().decode(body);
  const timestamp = header(headers, "webhook-timestamp");
  if (!/^\d+$/.test(timestamp) || Math.abs(Date.now() / 1000 - Number(timestamp)) > TOLERANCE_S) {
    throw new SignatureError("the timestamp is not within five minutes of the current time");
  }
  const key = await hmacKey(fromBase64(secret.slice("whsec_".length)));
  const signed = utf8(`${header(headers, "webhook-id")}.${timestamp}.${text}`);
  // There are two signatures while the secret is being rotated.
  for (const [, signature = ""] of header(headers, "webhook-signature").matchAll(/\bv1,([A-Za-z0-9+/]{43}=)/g)) {
    if (await crypto.subtle.verify("HMAC", key, fromBase64(signature), signed)) return JSON.parse(text);
  }
  throw new SignatureError("no signature matches: check the secret, and pass the body exactly as it was received");
}

function header(headers: RequestHeaders, name: string): string {
  const entries = Symbol.iterator in headers ? [...(headers as Headers)] : Object.entries(headers);
  const value = entries.find(([key]) => key.toLowerCase() === name)?.[1];
  if (!value) throw new SignatureError(`the ${name} header is missing`);
  return String(value);
}

export interface TokenOptions {
  /** The tenant ID (`ten_…`). */
  tenant: string;
  /** The ID (`kid`) of one of the tenant's HS256 signing keys. */
  keyId: string;
  /** The secret of that key. Never send it to a browser. */
  secret: string;
  /** Your own ID for the customer, or the agent's name. */
  subject: string;
  /** Defaults to `customer`. */
  role?: "customer" | "agent" | "supervisor";
  /** Verified data for routing rules and agents. */
  attributes?: Record<string, Schemas["Attribute"]>;
  /** The origin of the web page that uses the token. It is needed unless it is in `auth.allowed_origins`. */
  origin?: string;
  /** The token's lifetime in seconds. Defaults to one hour. */
  ttlSeconds?: number;
  /** The node setting `auth.audience`. Defaults to `kaiwa`. */
  audience?: string;
}

/** Returns a JWT with which one of your users authenticates to kaiwa. Call it on your server. */
export async function signToken(options: TokenOptions): Promise<string> {
  const { tenant, subject, attributes, origin, role = "customer", ttlSeconds = 3600, audience = "kaiwa" } = options;
  const iat = Math.floor(Date.now() / 1000);
  const claims = { tenant, role, sub: subject, aud: audience, iat, exp: iat + ttlSeconds, attributes, origin };
  const parts = [{ alg: "HS256", kid: options.keyId }, claims];
  const signed = parts.map((part) => toBase64Url(utf8(JSON.stringify(part)))).join(".");
  const signature = await crypto.subtle.sign("HMAC", await hmacKey(utf8(options.secret)), utf8(signed));
  return `${signed}.${toBase64Url(new Uint8Array(signature))}`;
}

const utf8 = (text: string) => new TextEncoder().encode(text);
const fromBase64 = (text: string) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

function toBase64Url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}

function hmacKey(secret: Uint8Array<ArrayBuffer>): Promise<CryptoKey> {
  return crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, ["sign", "verify"]);
}
