// Solves the widget's proof-of-work challenge (ALTCHA v2 with PBKDF2). Loaded only when a node asks for a solution.

const BATCH = 64; // attempts that the browser may run in parallel

const fromHex = (hex) => Uint8Array.from(hex.match(/../g), (pair) => parseInt(pair, 16));
const toHex = (buffer) => Array.from(new Uint8Array(buffer), (byte) => byte.toString(16).padStart(2, "0")).join("");

async function attempt({ nonce, salt, cost, keyLength }, counter) {
  const password = fromHex(nonce + counter.toString(16).padStart(8, "0"));
  const key = await crypto.subtle.importKey("raw", password, "PBKDF2", false, ["deriveBits"]);
  const bits = await crypto.subtle.deriveBits({ name: "PBKDF2", hash: "SHA-256", salt: fromHex(salt), iterations: cost }, key, keyLength * 8);
  return { counter, derivedKey: toHex(bits) };
}

/** Fetches a challenge from the widget at `url`, and returns the payload with its solution. */
export async function solve(url) {
  if (!crypto.subtle) throw new Error("the chat's challenge needs a page that is served over HTTPS");
  const response = await fetch(`${url}/challenge`, { cache: "no-store" });
  const challenge = await response.json();
  if (!response.ok) throw new Error(challenge.detail);
  const { parameters } = challenge;
  for (let first = 0; ; first += BATCH) {
    const attempts = await Promise.all(Array.from({ length: BATCH }, (_, offset) => attempt(parameters, first + offset)));
    const solution = attempts.find(({ derivedKey }) => derivedKey.startsWith(parameters.keyPrefix));
    if (solution) return btoa(JSON.stringify({ challenge, solution }));
  }
}
