// What takes the disk, as `kvfs space` reports it, and the pins.

import { look } from "./api.js";
import { cacheButton, pinnedPaths } from "./cache.js";
import { fill, h, name, set } from "./dom.js";
import { size } from "./format.js";
import { relativeTo } from "./names.js";

const PART_TITLES = {
  files: "Files",
  history: "History",
  cache: "Cache",
  local: "Files that stay on this machine",
  waiting: "Waiting for an absent machine",
  other: "Other",
};

function largestRow(folder, part, one) {
  const canEvict = part.name === "cache" && one.name.startsWith(`${folder}/`);
  // A person knows how to delete a file, and the pins have buttons of their own.
  const showsCommand = !canEvict && part.name !== "files" && one.command;
  return h("li.bar",
    h("div.grow", h("p", name(relativeTo(folder, one.name))), showsCommand && h("p.soft", h("code", one.command))),
    h("span.soft", size(one.bytes)),
    canEvict && cacheButton("evict", folder, one.name));
}

function partCard(folder, part, total) {
  const title = PART_TITLES[part.name] ?? part.name;
  return h("ul.card.dense",
    h("li",
      h("div.bar", h("h3.grow", title), h("b", size(part.bytes))),
      set(h("progress"), { value: part.bytes / total, ariaLabel: title }),
      part.command && h("p.soft", "To free it: ", h("code", part.command))),
    part.largest.map((one) => largestRow(folder, part, one)));
}

function pinsCard(folder, status) {
  const missing = status.cache.missing_bytes;
  const row = (path) => h("li.bar", h("p.grow", name(relativeTo(folder, path))), cacheButton("unpin", folder, path));
  return h("ul.card.dense.pins",
    h("li.bar", h("h3.grow", "Pinned for offline use"), missing > 0 && h("span.warn", `${size(missing)} still to fetch`)),
    pinnedPaths(folder, status).map(row));
}

export function spaceView({ folder }) {
  const element = h("div.stack");
  // Measuring reads the whole store, so it is not repeated while the view is open.
  async function refresh(status, isStale) {
    if (!isStale) {
      return;
    }
    const { json: space } = await look("space", folder);
    fill(element,
      h("h2", `${size(space.total_bytes)} on this machine`,
        status.available_bytes !== null && h("span.soft", ` · ${size(status.available_bytes)} free`)),
      space.parts.filter((part) => part.bytes > 0).map((part) => partCard(folder, part, space.total_bytes)),
      status.cache?.pins.length > 0 && pinsCard(folder, status));
  }
  return { element, refresh };
}
