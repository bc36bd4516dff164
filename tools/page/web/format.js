// Sizes, counts and times, as people read them.

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  let amount = bytes;
  while (amount >= 1024 && unit < units.length - 1) {
    amount /= 1024;
    unit += 1;
  }
  return `${amount.toFixed(unit > 0 && amount < 100 ? 1 : 0)} ${units[unit]}`;
}

export const plural = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

export function duration(seconds) {
  if (seconds < 90) {
    return `${Math.ceil(seconds)} s`;
  }
  return seconds < 5400 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/** Takes ISO 8601, or milliseconds since 1970. */
export function when(time) {
  const date = new Date(time);
  if (date.toDateString() === new Date().toDateString()) {
    return `today ${date.toLocaleTimeString()}`;
  }
  return date.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
}
