// Shows what is in a file: a picture only through <img>, and everything else only as text.

import { fileAddress, request } from "./api.js";
import { h, set, textBlock } from "./dom.js";
import { baseName, printable } from "./names.js";

const MAX_TEXT_BYTES = 128 * 1024;
const MAX_DIFF_LINES = 2000;

export const isPicture = (path) => /\.(avif|bmp|gif|jpe?g|png|svg|webp)$/i.test(path);

export function picture(path, at) {
  const image = set(h("img.picture"), { src: fileAddress(path, at), alt: printable(baseName(path)) });
  image.onerror = () => image.replaceWith(h("p.soft", "This picture cannot be shown."));
  return image;
}

export function downloadLink(path, at) {
  return set(h("a.button", "Download"), { href: fileAddress(path, at), download: "" });
}

/** Reads no more of the file than it shows. */
export async function preview(path, at) {
  if (isPicture(path)) {
    return picture(path, at);
  }
  const reader = (await request(fileAddress(path, at))).body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  let bytes = 0;
  while (bytes <= MAX_TEXT_BYTES) {
    const { done, value } = await reader.read();
    if (done) {
      break;
    }
    text += decoder.decode(value.subarray(0, MAX_TEXT_BYTES - bytes), { stream: true });
    bytes += value.length;
  }
  await reader.cancel();
  if (bytes === 0 || text.includes("\0")) {
    return h("p.card.empty", bytes === 0 ? "This file is empty." : "This is no text. Download it to open it.");
  }
  return [textBlock(text), bytes > MAX_TEXT_BYTES && h("p.soft", "This is only the beginning of the file.")];
}

/** Colours the output of `diff -u`. */
export function diffBlock(diff) {
  // A carriage return is worth showing only if some lines lack it.
  const isAllCrLf = !/^[ +-][^\r\n]*\n/m.test(diff);
  const lines = diff.replace(/\n$/, "").split("\n").map((line) => (isAllCrLf ? line.replace(/\r$/, "") : line));
  const kinds = { "+": "ins", "-": "del", "@": "span.soft" };
  const block = set(h("pre"), { tabIndex: 0 });
  for (const line of lines.slice(0, MAX_DIFF_LINES)) {
    const spaced = line.replace(/^[ +-]/, "$& ");  // so that the sign is not read as part of the line
    block.append(set(h(kinds[line[0]] ?? "span"), { textContent: printable(spaced, "\t") }));
  }
  return [block, lines.length > MAX_DIFF_LINES && h("p.soft", "This is only the beginning of the differences.")];
}
