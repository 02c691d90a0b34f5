import { api, unwrap } from "@/data";
import { inWorkspace } from "@/forms";
import { KNOWLEDGE } from "./queries";

const MAX_BYTES = 2 * 1024 * 1024;
/** The widths to try, in pixels. The first is about twice that of an article. */
const WIDTHS = [1600, 1100, 700];

/** Returns a file that the server accepts. A photo is always encoded again, which drops its location. */
async function prepare(file: Blob): Promise<Blob> {
  if (/^image\/(png|gif|webp)$/.test(file.type) && file.size <= MAX_BYTES) return file;
  const image = new Image();
  image.src = URL.createObjectURL(file);
  await image.decode().finally(() => URL.revokeObjectURL(image.src));
  for (const width of WIDTHS) {
    const scale = Math.min(1, width / image.width);
    const canvas = new OffscreenCanvas(Math.ceil(image.width * scale), Math.ceil(image.height * scale));
    canvas.getContext("2d")?.drawImage(image, 0, 0, canvas.width, canvas.height);
    const blob = await canvas.convertToBlob({
      type: file.type === "image/jpeg" ? file.type : "image/webp",
      quality: 0.9,
    });
    if (blob.size <= MAX_BYTES) return blob;
  }
  return file;
}

/** Stores an image, also an SVG or a large one, and returns its path. Rejects if the file is not an image. */
export async function uploadImage(file: Blob): Promise<string> {
  const bytes = new Uint8Array(await (await prepare(file)).arrayBuffer());
  const data = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return (await unwrap(api.POST(`${KNOWLEDGE}/images`, { ...inWorkspace(), body: { data } }))).path;
}
