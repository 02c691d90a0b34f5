/** Whether the browser has WebAuthn with its JSON conversions. Pages that are not served over HTTPS never do. */
export const supportsPasskeys = typeof globalThis.PublicKeyCredential?.parseRequestOptionsFromJSON === "function";

function serialize(credential: Credential | null): Record<string, unknown> {
  if (!(credential instanceof PublicKeyCredential)) throw new DOMException("no passkey was chosen", "NotAllowedError");
  return { ...credential.toJSON() };
}

/** Signs the server's challenge with a passkey. Throws a `DOMException` if the user cancels. */
export async function getPasskey(options: object) {
  const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(options as PublicKeyCredentialRequestOptionsJSON);
  return serialize(await navigator.credentials.get({ publicKey }));
}

/** Creates a passkey. Throws a `DOMException` if the user cancels, or the device already has one. */
export async function createPasskey(options: object) {
  const publicKey = PublicKeyCredential.parseCreationOptionsFromJSON(options as PublicKeyCredentialCreationOptionsJSON);
  return serialize(await navigator.credentials.create({ publicKey }));
}
