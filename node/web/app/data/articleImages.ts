import { credential } from "./client";

const IMAGE_PATH = /^\/help\/\w+\/images\/\w+$/;

/**
 * Loads an image of a draft or an internal article for a user who signed in with a token. These images need a
 * credential, and an `img` element can send only a cookie.
 */
export async function reloadWithToken(image: HTMLImageElement): Promise<void> {
  const source = image.src;
  const path = source.startsWith("http") ? new URL(source).pathname : "";
  if (!IMAGE_PATH.test(path) || !credential.token) return;
  // Only the path is used, so that the token never goes to a host that an article names.
  const response = await fetch(path, { headers: { authorization: `Bearer ${credential.token}` } });
  if (!response.ok) return;
  const blob = await response.blob();
  if (image.src !== source) return;
  const url = URL.createObjectURL(blob);
  image.src = url;
  await image.decode().finally(() => URL.revokeObjectURL(url));
}
