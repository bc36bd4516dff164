// The open conflicts: their sides, and the choices of `kvfs resolve`.

import { act, dryRun, look } from "./api.js";
import { diffBlock, isPicture, picture } from "./content.js";
import { OUTDATED, confirmAction, shortList } from "./dialog.js";
import { button, fill, h, link, name, set, textBlock, whenReady } from "./dom.js";
import { plural, size, when } from "./format.js";
import { baseName, relativeTo } from "./names.js";

const ROWS_PER_PAGE = 50;
const MAX_COMPARED_BYTES = 1024 * 1024;

const KEEP = {
  command: "keep",
  label: "Keep this version",
  effect: "The file will have this version's content, and the other versions will be removed.",
};
const NEWEST = {
  command: "newest",
  label: "Keep the newest",
  effect: "The version that has the file's name will stay, and the copies will be removed.",
};
const KEEP_BOTH = {
  command: "keep-both",
  label: "Keep both",
  effect: "Nothing will be removed. Each copy stays as an ordinary file.",
};
const DISMISS = { command: "keep-both", label: "Dismiss", effect: "It will leave this list, and no file will change." };
const MERGE = {
  command: "merge",
  label: "Merge",
  effect: "Where the changes do not overlap, the file will have those of both sides.",
};
const GIT = {
  command: "git",
  label: "Keep both in git",
  effect: "The other side's commits will get refs of their own, which you can merge with git.",
};

const KINDS = {
  "content": "changed on both sides",
  "name": "changed on both sides",  // most editors save by creating a file
  "directories": "created on both sides; it has the entries of both",
  "edit-and-delete": "changed on one side and deleted on the other; it was kept",
  "moved-twice": "moved on both sides; the later move counts",
  "rescued": "its place was gone, so it was put here",
  "xattr": "an attribute was set on both sides; the later value counts",
};

function leftList(folder, result) {
  return shortList(result.left, (one) =>
    h("li", h("span.verb.warn", "leave"), name(relativeTo(folder, one.path)), h("span.soft", ` ${one.reason}`)));
}

/**
 * `result()` gives elements that show the outcome.
 * `compared` is the plan of the versions that the person has looked at.
 */
function resolve(folder, { command, label, effect }, path, { result, compared } = {}) {
  let plan;
  async function explain() {
    plan = (await dryRun(command, path)).json;
    if (compared && plan.plan !== compared) {
      document.dispatchEvent(new Event("acted"));  // shows the versions as they are now
      return { content: h("p.warn", "This has changed since it was shown. Look at it again."), isPossible: false };
    }
    if (plan.resolved.length === 0) {
      return { content: [h("p", "Nothing can be settled this way."), leftList(folder, plan)], isPossible: false };
    }
    const removed = plan.resolved.flatMap((one) => one.removed);
    return {
      content: [
        h("p", `This will settle ${plural(plan.resolved.length, "conflict")}. ${effect}`),
        shortList(removed, (copy) => h("li", h("span.verb.bad", "remove"), name(relativeTo(folder, copy)))),
        leftList(folder, plan),
        await result?.(),
      ],
    };
  }
  async function perform() {
    const { json: done } = await act(command, path, undefined, plan.plan);
    if (done.is_outdated) {
      return OUTDATED;
    }
    const summary = `Settled ${plural(done.resolved.length, "conflict")}.`;
    return done.left.length === 0 ? summary : [h("p", summary), leftList(folder, done)];
  }
  confirmAction({ title: `${label}: ${relativeTo(folder, path)}`, label, explain, perform });
}

/** `sign` is that of the side's lines in the diff, if there is one. */
function sideCard(folder, side, sign, compared) {
  const machine = side.machine || "an unknown machine";
  return h("div.side",
    h("p", h("b", name(machine)), sign && h(sign === "+" ? "span.badge.good" : "span.badge.bad", sign)),
    isPicture(side.path) && picture(side.path),
    h("p.soft", `${when(side.time)} · ${size(side.size)}`),
    h("p.soft", link({ view: "file", folder, path: side.path }, name(baseName(side.path)))),
    button(KEEP.label, () => resolve(folder, KEEP, side.path, { compared }), machine));
}

const readDiff = async (path) => (await look("diff", path)).text;

function differences(text) {
  // The first two lines repeat the names of the sides.
  return text ? diffBlock(text.replace(/^--- .*\n\+\+\+ .*\n/, "")) : h("p.soft", "The versions have the same content.");
}

function comparison(folder, item) {
  const choose = (choice, result) => button(choice.label, () => resolve(folder, choice, item.path, { result }), baseName(item.path));
  if (item.type === "repository") {
    return h("div.bar", h("p.grow.soft", "A git repository is settled as a whole."), choose(GIT));
  }
  if (item.type === "other") {
    return h("div.bar", h("p.grow.soft", "There is no second version to choose."), choose(DISMISS));
  }
  const mayBeText = item.type === "file" && !isPicture(item.path);
  const isCompared = mayBeText && item.sides.every((side) => side.size <= MAX_COMPARED_BYTES);
  const merged = async () => isCompared && [h("h3", "The merged file"), textBlock((await look("merged", item.path)).text)];
  const diff = isCompared && readDiff(item.path);
  const signOf = (index) => isCompared && (index === 0 ? "+" : "−");
  return [
    h("div.sides", item.sides.map((side, index) => sideCard(folder, side, signOf(index), item.plan))),
    isCompared && whenReady(diff.then(differences)),
    mayBeText && !isCompared && h("p.soft", "These versions are too large to compare here."),
    h("div.bar", mayBeText && choose(MERGE, merged), choose(KEEP_BOTH)),
  ];
}

function conflictRow(folder, item, isOpen) {
  const kind = item.type === "file" || item.type === "other" ? KINDS[item.kind] ?? item.kind : item.type;
  const body = h("div.stack");
  const details = h("details", h("summary", h("b", name(relativeTo(folder, item.path))), h("span.soft", ` ${kind}`)), body);
  // Nothing is read until a row is opened, since there may be a thousand.
  details.ontoggle = () => fill(body, details.open && comparison(folder, item));
  return h("li", set(details, { open: isOpen }));
}

export function conflictsView({ folder }) {
  const element = h("div.stack");
  let listing = { items: [], has_more: false };
  let shownCount = ROWS_PER_PAGE;
  let rows = new Map();  // by path: the `row`, and the `json` of the item that it shows
  let knownConflicts;

  // A row is built anew only if its item has changed, and stays open then.
  function rowFor(item) {
    const json = JSON.stringify(item);
    const known = rows.get(item.path);
    const isOpen = listing.items.length === 1 || (known?.row.firstChild.open ?? false);
    return known?.json === json ? known : { json, row: conflictRow(folder, item, isOpen) };
  }

  function show() {
    const { items, has_more: hasMore } = listing;
    rows = new Map(items.slice(0, shownCount).map((item) => [item.path, rowFor(item)]));
    if (items.length === 0) {
      fill(element, h("p.card.empty", "No conflicts."));
      return;
    }
    const forAll = (choice) => button(choice.label, () => resolve(folder, choice, folder), "all conflicts");
    fill(element,
      items.length > 1 && h("div.bar",
        h("p.grow.soft", hasMore ? "There may be more than these. For all that are listed:" : "For all at once:"),
        h("div.bar", [MERGE, KEEP_BOTH, NEWEST].map(forAll))),
      h("ul.card", [...rows.values()].map(({ row }) => row)),
      items.length > shownCount && button("Show more", showMore));
  }

  function showMore() {
    shownCount *= 2;
    show();
  }

  async function refresh(status, isStale) {
    if (isStale || status.conflicts !== knownConflicts) {
      listing = (await look("conflicts", folder)).json;
      knownConflicts = status.conflicts;
      show();
    }
    if (isStale && element.isConnected) {
      element.querySelectorAll("details[open]").forEach((row) => row.ontoggle());  // compares anew
    }
  }

  return { element, refresh };
}
