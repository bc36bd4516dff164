// Names are bytes, and need not be UTF-8. In the page's strings, a byte that is not part of a UTF-8
// character is the lone surrogate U+DC00 + byte, as in Python's "surrogateescape".

const STRAY_BYTES = 0xdc00;
const MULTIBYTE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;
// What could hide a part of a name, or turn it around.
const UNPRINTABLE = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

const hex = (character) => character.charCodeAt(0).toString(16).padStart(2, "0");

/** Decodes a string in which each character stands for one byte. */
export function fromLatin1(bytes) {
  return bytes.replace(MULTIBYTE, (sequence) => {
    try {
      return decodeURIComponent(sequence.replace(/./g, (byte) => `%${hex(byte)}`));
    } catch {
      return sequence.replace(/./g, (byte) => String.fromCharCode(STRAY_BYTES + byte.charCodeAt(0)));
    }
  });
}

export function percentEncode(text) {
  return text.replace(/[^\w./-]/gu, (character) =>
    character.isWellFormed() ? encodeURIComponent(character) : `%${hex(character).slice(2)}`);
}

export function percentDecode(text) {
  return fromLatin1(text.replace(/%([0-9a-f]{2})/gi, (_, digits) => String.fromCharCode(parseInt(digits, 16))));
}

/** Returns "a=1&b=2", without the parameters that are empty. */
export function queryString(parameters) {
  return Object.entries(parameters)
    .filter(([, value]) => value)
    .map(([name, value]) => `${name}=${percentEncode(String(value))}`)
    .join("&");
}

/** Writes control characters and stray bytes as \xNN, except those in `kept`. */
export function printable(text, kept = "") {
  return text.replace(UNPRINTABLE, (character) =>
    kept.includes(character) ? character : percentEncode(character).replaceAll("%", "\\x").toLowerCase());
}

export const baseName = (path) => path.slice(path.lastIndexOf("/") + 1);

/** Returns the path as it is shown inside a folder. */
export function relativeTo(folder, path) {
  if (path === folder || path === `${folder}/`) {
    return baseName(folder);
  }
  return path.startsWith(`${folder}/`) ? path.slice(folder.length + 1) : path;
}
