// What surrounds every view: the list of folders, the state of one, its problems and the tabs.

import { act } from "./api.js";
import { confirmAction, saying } from "./dialog.js";
import { button, fillIfChanged, h, link, name, set } from "./dom.js";
import { plural } from "./format.js";
import { baseName, printable } from "./names.js";

const TABS = { changes: "Changes", files: "Files", conflicts: "Conflicts", machines: "Machines", space: "Space" };

const byId = (id) => document.getElementById(id);
const markCurrent = (anchor, isCurrent) => set(anchor, { ariaCurrent: isCurrent ? "page" : null });
const isPaused = (status) => status.problems.some((problem) => problem.kind === "paused");

/** Returns a colour and a few words. `status` is that of `kvfs status`, or the error of asking for it. */
function stateOf(status) {
  if (status === undefined) {
    return ["soft", "Loading…"];
  }
  if (status instanceof Error) {
    return ["bad", "No answer"];
  }
  if (isPaused(status)) {
    return ["warn", "Paused"];
  }
  if (status.problems.some((problem) => !problem.is_note)) {
    return ["bad", "Needs your attention"];
  }
  if (status.conflicts > 0) {
    return ["warn", plural(status.conflicts, "conflict")];
  }
  const others = status.machines.filter((machine) => !machine.is_self);
  const reachable = others.filter((machine) => machine.is_reachable);
  const isBehind = (machine) => machine.behind_changes > 0 || machine.ahead_changes > 0 || machine.lacks_content;
  if (reachable.some(isBehind) || status.cache?.missing_bytes > 0) {
    return ["soft", "Syncing"];
  }
  if (others.length === 0) {
    return ["soft", status.kind === "quorum" ? "On a cluster" : "No other machine"];
  }
  return [reachable.length > 0 ? "good" : "soft", `${reachable.length} of ${plural(others.length, "other machine")} online`];
}

function pauseButton(folder, paused) {
  const label = paused ? "Resume" : "Pause";
  const effect = paused
    ? "This machine will exchange changes with the others again."
    : "This machine will send and receive nothing until you resume, also after a restart. The files on it stay usable.";
  return button(label, () => confirmAction({
    title: `${label} the sync of ${baseName(folder)}?`,
    label,
    explain: saying(effect),
    async perform() {
      await act(paused ? "resume" : "pause", folder);
      return paused ? "Sync has resumed." : "Sync is paused.";
    },
  }));
}

/** `statuses` maps each folder to what stateOf() takes. `error` is that of the latest refresh, if any. */
export function showFrame({ folder, view }, statuses, error) {
  const known = statuses.get(folder);
  const status = known instanceof Error ? undefined : known;
  document.title = printable(`${baseName(folder)} – kvfs`);

  const states = [...statuses].map(([path, one]) => [path, ...stateOf(one)]);
  fillIfChanged(byId("folders"), { folder, states }, () => states.map(([path, colour, words]) =>
    markCurrent(link({ view: "changes", folder: path },
      h("b", name(baseName(path))), h(`span.soft.dot.${colour}`, words)), path === folder)));

  const [colour, words] = stateOf(known);
  const canPause = status?.kind === "local-first";
  fillIfChanged(byId("header"), { folder, words, canPause }, () => h("div.bar",
    h("div.grow", h("h1", name(baseName(folder))), h("p.soft.facts", h(`span.dot.${colour}`, words), name(folder))),
    canPause && pauseButton(folder, isPaused(status))));

  const problems = error ? [{ message: error.message.replaceAll("\n", " ") }] : status?.problems ?? [];
  fillIfChanged(byId("problems"), problems, () => problems.map((problem) =>
    h(problem.is_note ? "p.warn" : "p.bad", problem.message, problem.advice && h("span.soft", ` ${problem.advice}`))));

  const current = view === "file" ? "files" : view;
  const conflicts = status?.conflicts;
  fillIfChanged(byId("tabs"), { folder, current, conflicts }, () => Object.entries(TABS).map(([tab, title]) =>
    markCurrent(link({ view: tab, folder }, title,
      tab === "conflicts" && conflicts > 0 && h("span.badge.warn", String(conflicts))), tab === current)));
}
