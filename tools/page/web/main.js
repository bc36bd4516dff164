// Opens the view that the address names, and keeps it up to date while the page is visible.
//
// A view is a function of a place and the folder's status. It returns its `element`, and
// `refresh(status, isStale)`, in which `isStale` is true at first and after an action.

import { listFolders, look } from "./api.js";
import { changesView } from "./changes_view.js";
import { conflictsView } from "./conflicts_view.js";
import { isActing } from "./dialog.js";
import { fill, h } from "./dom.js";
import { filesView, fileView } from "./files_view.js";
import { showFrame } from "./frame.js";
import { machinesView } from "./machines_view.js";
import { percentDecode } from "./names.js";
import { spaceView } from "./space_view.js";

const REFRESH_MILLIS = 3000;
const OTHER_FOLDERS_MILLIS = 15_000;
const VIEWS = {
  changes: changesView,
  files: filesView,
  file: fileView,
  conflicts: conflictsView,
  machines: (place) => machinesView({ ...place, hasRing: place.folder === firstFolder }),
  space: spaceView,
};

const container = document.getElementById("view");
let firstFolder = "";
let statuses = new Map();
let otherFoldersDue = 0;
let visit;  // of one place: its `place`, its `view` once the status is known, `isStale` and `error`
let latestRound = 0;
let timer;

function placeInAddress() {
  const pairs = location.hash.slice(1).split("&").map((pair) => pair.split("=").map(percentDecode));
  const { view, folder = firstFolder, path = folder, at = "" } = Object.fromEntries(pairs);
  return { view: Object.hasOwn(VIEWS, view) ? view : "changes", folder, path, at };
}

const redrawFrame = () => showFrame(visit.place, statuses, visit.error);

async function readStatus(folder) {
  const status = await look("status", folder).then((result) => result.json, (error) => error);
  if (statuses.has(folder)) {
    statuses.set(folder, status);
  }
  redrawFrame();
  return status;
}

async function readFolders() {
  const { folders, first } = await listFolders();
  firstFolder = first;
  statuses = new Map(folders.map((folder) => [folder, statuses.get(folder)]));
}

// One after the other: a folder that hangs then holds only one of the browser's few connections.
async function readOtherFolders() {
  otherFoldersDue = Infinity;
  for (const folder of [...statuses.keys()].filter((one) => one !== visit.place.folder)) {
    await readStatus(folder);
  }
  otherFoldersDue = Date.now() + OTHER_FOLDERS_MILLIS;
}

async function refreshVisit(current) {
  await readFolders();
  if (!current.place.folder) {
    current.place = placeInAddress();  // only now is the first folder known
  }
  if (Date.now() >= otherFoldersDue) {
    readOtherFolders();
  }
  const status = await readStatus(current.place.folder);
  if (status instanceof Error) {
    throw status;
  }
  current.view ??= VIEWS[current.place.view](current.place, status);
  await current.view.refresh(status, current.isStale);
  if (current === visit && !current.view.element.isConnected) {
    fill(container, current.view.element);
  }
}

// A hidden page asks for nothing, so that the machines can become idle. Nor does it during an action:
// a first invitation remounts the folder, which a request would keep busy.
async function refresh() {
  const round = ++latestRound;
  const current = visit;
  clearTimeout(timer);
  if (document.hidden || isActing()) {
    return;
  }
  const error = await refreshVisit(current).catch((failure) => failure);
  if (round !== latestRound) {
    return;
  }
  current.error = error;
  current.isStale &&= Boolean(error);
  if (error && !current.view?.element.isConnected) {
    fill(container);
  }
  redrawFrame();
  timer = setTimeout(refresh, REFRESH_MILLIS);
}

function openPlace() {
  if (container.contains(document.activeElement)) {
    container.focus();  // the link that had the focus is about to go
  }
  visit = { place: placeInAddress(), isStale: true };
  fill(container, h("p.empty", "Loading…"));
  redrawFrame();
  refresh();
}

window.addEventListener("hashchange", openPlace);
document.addEventListener("visibilitychange", refresh);
document.addEventListener("acted", () => {
  visit.isStale = true;
  refresh();
});
openPlace();
