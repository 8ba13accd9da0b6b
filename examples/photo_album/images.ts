/** Image processing with Jimp, which is pure JavaScript. Only JPEG and PNG are enabled. */

import { createJimp } from "npm:@jimp/core@2.4.0";
import jpeg from "npm:@jimp/js-jpeg@2.4.0";
import png from "npm:@jimp/js-png@2.4.0";
import { methods as cover } from "npm:@jimp/plugin-cover@2.4.0";
import { UnrecoverableError } from "@flowmq/flowmq";

// Animation is not needed, and its types conflict with `exactOptionalPropertyTypes`.
const { decodeFrames: _, ...stillPng } = png();
export const Jimp = createJimp({ formats: [jpeg, () => stillPng], plugins: [cover] });
export type Image = Awaited<ReturnType<typeof Jimp.fromBuffer>>;

const SIZE = 240;
/** A small file can decode to a huge bitmap. */
const LIMITS = { maxResolutionInMP: 25 };

/** Throws `UnrecoverableError` for an invalid image, because a retry would fail again. */
export async function decode(bytes: Uint8Array): Promise<Image> {
  try {
    return await Jimp.fromBuffer(bytes, { "image/jpeg": LIMITS, "image/png": LIMITS });
  } catch (cause) {
    throw new UnrecoverableError("Not a JPEG or PNG image of up to 25 megapixels", { cause });
  }
}

export function thumbnailOf(image: Image): Promise<Uint8Array> {
  return image.cover({ w: SIZE, h: SIZE }).getBuffer("image/jpeg", { quality: 80 });
}

/** Joins thumbnails side by side. */
export async function bannerOf(thumbnails: readonly Uint8Array[]): Promise<Uint8Array> {
  const banner = new Jimp({ width: SIZE * thumbnails.length, height: SIZE });
  for (const [index, bytes] of thumbnails.entries()) {
    banner.composite(await decode(bytes), SIZE * index, 0);
  }
  return await banner.getBuffer("image/jpeg", { quality: 80 });
}
