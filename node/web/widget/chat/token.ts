import { ApiError } from "@kaiwa/sdk";

/** Returns the claims of a JWT, or `undefined` if it is malformed. Only the server verifies the token. */
export function claimsOf(
  token = "",
): { tenant?: string; sub?: string; attributes?: Record<string, unknown> } | undefined {
  try {
    return JSON.parse(atob(token.split(".")[1]?.replaceAll("-", "+").replaceAll("_", "/") ?? ""));
  } catch {
    return undefined;
  }
}

/** Returns a key for the customer that a JWT names. */
export function subjectOf(token?: string): string {
  const claims = claimsOf(token);
  return claims ? `${claims.tenant}/${claims.sub}` : "unknown";
}

/** Returns a token source that starts with `token`, and calls `renew` with it before it expires. */
export function tokenSource(token: string, renew?: (old: string) => Promise<string>) {
  const source = {
    token,
    renewAhead: true,
    renew:
      renew &&
      (async () => {
        source.token = await renew(source.token);
      }),
  };
  return source;
}

/** Like `tokenSource`, for a token that a site has signed. Its `renew` must not switch to another customer. */
export function signedTokens(token: string, renew?: () => Promise<string>) {
  if (!renew) return tokenSource(token);
  return tokenSource(token, async () => {
    const fresh = await renew();
    if (subjectOf(fresh) === subjectOf(token)) return fresh;
    throw new ApiError({ code: "token_invalid", detail: "the renewed token does not name the identified customer" });
  });
}
