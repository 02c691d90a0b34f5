/** The length of the longest `data:` URL whose image fits the server's limit of 24 KiB. */
const URL_MAX_LENGTH = 32 * 1024;
/** The longer side in pixels. Safari encodes PNG instead of WebP, so a photo needs one of the smaller sizes there. */
const SIZES = [256, 192, 128, 96, 64];

/**
 * Converts an image file, also SVG, to a small raster image in a `data:` URL. This drops metadata such as a photo's
 * location. `isSquare` crops it around its center. Rejects if the browser cannot decode the file.
 */
export async function shrinkImage(file: Blob, isSquare = false): Promise<string> {
  const image = new Image();
  image.src = URL.createObjectURL(file);
  await image.decode().finally(() => URL.revokeObjectURL(image.src));
  // An SVG file need not have a size.
  const sides = [image.naturalWidth || 1, image.naturalHeight || 1] as const;
  const canvas = document.createElement("canvas");
  for (const size of SIZES) {
    const scale = size / (isSquare ? Math.min(...sides) : Math.max(...sides));
    const [width, height] = [Math.ceil(sides[0] * scale), Math.ceil(sides[1] * scale)];
    canvas.width = Math.min(width, size);
    canvas.height = Math.min(height, size);
    const context = canvas.getContext("2d");
    if (!context) break;
    context.imageSmoothingQuality = "high";
    context.drawImage(image, (canvas.width - width) / 2, (canvas.height - height) / 2, width, height);
    const url = canvas.toDataURL("image/webp", 0.9);
    if (url.length <= URL_MAX_LENGTH) return url;
  }
  throw new Error("the image could not be encoded");
}
