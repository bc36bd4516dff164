// A directory or a file, now or at an earlier time.

import { listDirectory, look } from "./api.js";
import { cacheButton, pinnedPaths } from "./cache.js";
import { downloadLink, preview } from "./content.js";
import { announce } from "./dialog.js";
import { addressOf, button, errorText, fill, h, link, name, set, whenReady } from "./dom.js";
import { size, when } from "./format.js";
import { baseName, printable } from "./names.js";
import { restore } from "./rewind.js";

const TYPING_PAUSE_MILLIS = 250;
const CACHE_BADGES = { all: "here", part: "partly here", none: "online only", pinned: "pinned", unsent: "unsent" };
const collator = new Intl.Collator(undefined, { numeric: true });

function breadcrumbs({ folder, path, at }) {
  const crumbs = [link({ view: "files", folder, at }, name(baseName(folder)))];
  let reached = folder;
  for (const step of path.slice(folder.length).split("/").filter(Boolean)) {
    reached += `/${step}`;
    crumbs.push(" / ", reached === path ? name(step) : link({ view: "files", folder, path: reached, at }, name(step)));
  }
  return h("h2.grow", crumbs);
}

/** Returns the time as an <input type="datetime-local"> takes it. */
function localInputValue(date) {
  return new Date(date - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

function timeChooser(place) {
  const value = localInputValue(place.at ? new Date(place.at) : new Date());
  const input = set(h("input"), { type: "datetime-local", step: 1, required: true, ariaLabel: "Time", value });
  function onsubmit(event) {
    event.preventDefault();
    location.hash = addressOf({ ...place, at: new Date(input.value).toISOString() });
  }
  return set(h("form.bar", input, h("button", "Show this time")), { onsubmit });
}

function heading(place, status, restoreLabel) {
  const { folder, path, at } = place;
  return [
    h("div.bar", breadcrumbs(place), status.history && timeChooser(place)),
    at && h("div.card", h("div.bar",
      h("p.grow.warn", `As it was ${when(at)}`),
      link({ ...place, at: "" }, "Back to now"),
      button(restoreLabel, () => restore(folder, path, at)))),
  ];
}

function cacheControls(folder, path, entry, status) {
  const states = entry.cached.split(",");
  const hasOwnPin = pinnedPaths(folder, status).includes(path);
  const isPinned = hasOwnPin || states.includes("pinned");
  return [
    h("span.soft", states.map((state) => CACHE_BADGES[state] && h("span.badge", CACHE_BADGES[state]))),
    hasOwnPin && cacheButton("unpin", folder, path),
    !isPinned && cacheButton("pin", folder, path),
    !isPinned && !states.includes("none") && cacheButton("evict", folder, path),
  ];
}

function entryRow({ folder, path: directory, at }, entry, status) {
  const path = `${directory}/${entry.name}`;
  const isFile = entry.type === "file";
  const isDirectory = entry.type === "directory";
  const label = isFile || isDirectory
    ? link({ view: isFile ? "file" : "files", folder, path, at }, name(entry.name), isDirectory && "/")
    : [name(entry.name), h("span.badge.soft", entry.type)];
  return h("li.bar",
    h(isDirectory ? "p.grow.directory" : "p.grow", label),
    isFile && h("span.soft", `${size(entry.size)} · ${when(entry.mtime_seconds * 1000)}`),
    at && entry.type !== "unavailable" && button("Restore", () => restore(folder, path, at), entry.name),
    status.cache?.is_thin && entry.cached && (isFile || isDirectory) && cacheControls(folder, path, entry, status));
}

function directoriesFirst(a, b) {
  return (b.type === "directory") - (a.type === "directory") || collator.compare(a.name, b.name);
}

export function filesView(place, firstStatus) {
  const filter = set(h("input"), { type: "search", placeholder: "Filter by name", ariaLabel: "Filter by name" });
  const list = h("ul.card.dense");
  const footer = h("div.stack");
  const element = h("div.stack", heading(place, firstStatus, "Restore this directory"), filter, list, footer);
  let status = firstStatus;
  let latestRequest = 0;
  let typingTimer;

  /** Shows the names that follow `after`, below those that are shown. */
  async function load(after) {
    const request = ++latestRequest;
    const { path, at } = place;
    const page = await listDirectory({ path, at, after, contains: filter.value.toWellFormed() });
    if (request !== latestRequest) {
      return;
    }
    const rows = page.entries.toSorted(directoriesFirst).map((entry) => entryRow(place, entry, status));
    fill(list, after ? [...list.children] : [], rows);
    const showMore = () => load(page.entries.at(-1).name).catch((error) => announce(error.message));
    fill(footer,
      page.has_more && button("Show more", showMore),
      list.children.length === 0 && h("p.card.empty", filter.value ? "No name matches." : "This directory is empty."));
  }

  filter.oninput = () => {
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => load().catch((error) => fill(footer, errorText(error))), TYPING_PAUSE_MILLIS);
  };

  // A listing is read again only after an action, so that rows do not move under the pointer.
  async function refresh(newStatus, isStale) {
    status = newStatus;
    if (isStale) {
      await load().catch((error) => {
        fill(list);
        fill(footer, errorText(error));
      });
    }
  }

  return { element, refresh };
}

async function versionList({ folder, path }) {
  const { json } = await look("versions", path);
  const versions = json.versions.filter((version) => version.type === "file" && version.change !== "created");
  const row = (version) => h("li.bar",
    h("p.grow", link({ view: "file", folder, path, at: version.until }, `Until ${when(version.until)}`)),
    h("span.soft", `${size(version.size)} · then changed by `, name(version.machine)),
    button("Restore", () => restore(folder, path, version.until), when(version.until)));
  return versions.length > 0 && [h("h3", "Earlier versions"), h("ul.card.dense", versions.toReversed().map(row))];
}

export function fileView(place, status) {
  const details = h("div.stack");
  const download = set(downloadLink(place.path, place.at), { ariaLabel: printable(`Download ${baseName(place.path)}`) });
  const element = h("div.stack", heading(place, status, "Restore this version"), h("div.bar", download), details);
  function refresh(_, isStale) {
    if (isStale) {
      fill(details, whenReady(preview(place.path, place.at)), status.history && whenReady(versionList(place)));
    }
  }
  return { element, refresh };
}
