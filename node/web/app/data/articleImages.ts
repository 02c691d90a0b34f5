import { credential } from "./client";

const IMAGE_PATH = /^\/help\/\w+\/images\/\w+$/;

async function reloadWithToken(image: HTMLImageElement): Promise<void> {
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

/**
 * Loads the images of drafts and internal articles for a user who signed in with a token. These images need a
 * credential, and an `img` element can send only a cookie.
 */
export function authorizeArticleImages(): void {
  const onError = ({ target }: Event) => {
    // After another failure, the image keeps showing its alternative text.
    if (target instanceof HTMLImageElement) reloadWithToken(target).catch(() => {});
  };
  addEventListener("error", onError, { capture: true });
}
