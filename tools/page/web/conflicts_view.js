// The open conflicts: their sides, and the choices of `kvfs resolve`.

import { act, dryRun, look } from "./api.js";
import { diffBlock, isPicture, picture } from "./content.js";
import { confirmAction, shortList } from "./dialog.js";
import { button, fill, h, link, name, textBlock, whenReady } from "./dom.js";
import { plural, size, when } from "./format.js";
import { baseName, relativeTo } from "./names.js";

const ROWS_PER_PAGE = 50;
const MAX_COMPARED_BYTES = 1024 * 1024;

const CHOICES = {
  "keep": ["Keep this version", "The file will have this version's content, and the other versions will be removed."],
  "keep-both": ["Keep both", "Nothing will be removed. Each copy stays as an ordinary file."],
  "merge": ["Merge", "Where the changes do not overlap, the file will have those of both sides."],
  "newest": ["Keep the newest", "The version that has the file's name will stay, and the copies will be removed."],
  "git": ["Keep both in git", "The other side's commits will get refs of their own, which you can merge with git."],
};

const KINDS = {
  "content": "changed on both sides",
  "name": "created on both sides",
  "edit-and-delete": "changed on one side, deleted on the other",
  "moved-twice": "moved to two places",
  "xattr": "attributes set on both sides",
};

function leftList(folder, result) {
  return shortList(result.left, (one) =>
    h("li", h("span.verb.warn", "leave"), name(relativeTo(folder, one.path)), h("span.soft", ` ${one.reason}`)));
}

/** `result` is a function that gives elements which show the outcome. */
function resolve(folder, choice, path, result = () => null) {
  const [label, effect] = CHOICES[choice];
  async function explain() {
    const { json: plan } = await dryRun(choice, path);
    if (plan.resolved.length === 0) {
      return { content: [h("p", "Nothing can be settled this way."), leftList(folder, plan)], isPossible: false };
    }
    const removed = plan.resolved.flatMap((one) => one.removed);
    return {
      content: [
        h("p", `This will settle ${plural(plan.resolved.length, "conflict")}. ${effect}`),
        shortList(removed, (copy) => h("li", h("span.verb.bad", "remove"), name(relativeTo(folder, copy)))),
        leftList(folder, plan),
        await result(),
      ],
    };
  }
  async function perform() {
    const { json: done } = await act(choice, path);
    const summary = `Settled ${plural(done.resolved.length, "conflict")}.`;
    return done.left.length === 0 ? summary : [h("p", summary), leftList(folder, done)];
  }
  confirmAction({ title: `${label}: ${relativeTo(folder, path)}`, label, explain, perform });
}

function sideCard(folder, item, side, index) {
  const machine = side.machine || "an unknown machine";
  return h("div.side",
    h("p", h("b", name(machine)), item.type === "file" && h(`span.badge.${index === 0 ? "good" : "bad"}`, index === 0 ? "+" : "−")),
    h("p.soft", `${when(side.time)} · ${size(side.size)}`),
    h("p.soft", link({ view: "file", folder, path: side.path }, name(baseName(side.path)))),
    isPicture(side.path) && picture(side.path),
    item.type !== "other" && button("Keep this version", () => resolve(folder, "keep", side.path), machine));
}

async function differences(path) {
  const { text } = await look("diff", path);
  // The first two lines repeat the names of the sides.
  return text ? diffBlock(text.replace(/^--- .*\n\+\+\+ .*\n/, "")) : h("p.soft", "The versions have the same content.");
}

function comparison(folder, item) {
  const choose = (choice, result) => button(CHOICES[choice][0], () => resolve(folder, choice, item.path, result), baseName(item.path));
  if (item.type === "repository") {
    return h("div.bar", h("p.grow.soft", "A git repository is settled as a whole."), choose("git"));
  }
  const mayBeText = item.type === "file" && !isPicture(item.path);
  const isCompared = mayBeText && item.sides.every((side) => side.size <= MAX_COMPARED_BYTES);
  const merged = async () => isCompared && [h("h3", "The merged file"), textBlock((await look("merged", item.path)).text)];
  return [
    h("div.sides", item.sides.map((side, index) => sideCard(folder, item, side, index))),
    isCompared && whenReady(differences(item.path)),
    mayBeText && !isCompared && h("p.soft", "These versions are too large to compare here."),
    h("div.bar", mayBeText && choose("merge", merged), choose("keep-both")),
  ];
}

function conflictRow(folder, item) {
  const kind = item.type === "file" || item.type === "other" ? KINDS[item.kind] ?? item.kind : item.type;
  const body = h("div.stack");
  const details = h("details", h("summary", h("b", name(relativeTo(folder, item.path))), h("span.soft", ` ${kind}`)), body);
  // Nothing is read until a row is opened, since there may be a thousand.
  details.ontoggle = () => fill(body, details.open && comparison(folder, item));
  return h("li", details);
}

export function conflictsView({ folder }) {
  const element = h("div.stack");
  let listing = { items: [], has_more: false };
  let shownCount = ROWS_PER_PAGE;
  let rows = new Map();  // by the item's JSON, so that an open row stays open
  let knownConflicts;

  function show() {
    const { items, has_more: hasMore } = listing;
    rows = new Map(items.slice(0, shownCount).map((item) => {
      const key = JSON.stringify(item);
      return [key, rows.get(key) ?? conflictRow(folder, item)];
    }));
    if (items.length === 0) {
      fill(element, h("p.card.empty", "No conflicts."));
      return;
    }
    if (items.length === 1) {
      rows.values().next().value.firstChild.open = true;
    }
    const forAll = (choice) => button(CHOICES[choice][0], () => resolve(folder, choice, folder), "all conflicts");
    fill(element,
      items.length > 1 && h("div.bar",
        h("p.grow.soft", `For all ${hasMore ? "of more than " : ""}${plural(items.length, "conflict")}:`),
        ["merge", "keep-both", "newest"].map(forAll)),
      h("ul.card", [...rows.values()]),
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
  }

  return { element, refresh };
}
