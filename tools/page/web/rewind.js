// The two actions that go back in time: undoing a step, and restoring a path.

import { act, dryRun } from "./api.js";
import { OUTDATED, confirmAction, shortList } from "./dialog.js";
import { h, name } from "./dom.js";
import { plural, when } from "./format.js";
import { relativeTo } from "./names.js";

function failedSteps(folder, result) {
  const failed = result.steps.filter((step) => step.action === "failed");
  return shortList(failed, (step) =>
    h("li", h("span.verb.warn", "leave"), name(relativeTo(folder, step.path)), h("span.soft", ` ${step.error}`)),
  result.failed);
}

/** Returns such as "remove 1 item and restore 3 items", without a part that is 0. */
function countsText({ restored, removed }, restoreVerb, removeVerb) {
  return [
    removed > 0 && `${removeVerb} ${plural(removed, "item")}`,
    (restored > 0 || removed === 0) && `${restoreVerb} ${plural(restored, "item")}`,
  ].filter(Boolean).join(" and ");
}

function explainPlan(folder, plan) {
  const count = plan.restored + plan.removed;
  if (count === 0) {
    return { content: [h("p", "Nothing would change."), failedSteps(folder, plan)], isPossible: false };
  }
  const stepRow = (step) => h("li",
    step.action === "removed" ? h("span.verb.bad", "remove") : h("span.verb.good", "restore"),
    name(relativeTo(folder, step.path)),
    step.replaces && h("span.soft", " replaces the present file"),
    step.is_exact === false && h("span.soft", ` from ${when(step.since)}, the nearest version that was kept`));
  return {
    content: [
      h("p", `This will ${countsText(plan, "restore", "remove")}. You can undo it afterwards.`),
      shortList(plan.steps.filter((step) => step.action === "removed"), stepRow, plan.removed),
      failedSteps(folder, plan),
      shortList(plan.steps.filter((step) => step.action === "restored"), stepRow, plan.restored),
    ],
  };
}

function confirmRewind({ title, label, command, folder, path, value }) {
  let shown;
  confirmAction({
    title,
    label,
    async explain() {
      shown = (await dryRun(command, path, value)).json;
      return explainPlan(folder, shown);
    },
    async perform() {
      const { json: done, messages } = await act(command, path, value, shown.plan);
      if (done.is_outdated) {
        return OUTDATED;
      }
      const summary = `${countsText(done, "restored", "removed").replace(/^r/, "R")}.`;
      if (done.failed === 0 && done.is_complete) {
        return summary;
      }
      return [h("p", summary), failedSteps(folder, done), messages && h("p.warn", messages.trim())];
    },
  });
}

/** Returns such as "rm on laptop". */
export const authorOf = (step) => (step.program ? `${step.program} on ${step.machine}` : step.machine);

export function undo(folder, step) {
  const title = `Undo the changes of ${authorOf(step)}, ${when(step.last)}?`;
  confirmRewind({ title, label: "Undo", command: "undo", folder, path: folder, value: step.id });
}

export function restore(folder, path, at) {
  const title = `Restore ${relativeTo(folder, path)} as it was ${when(at)}?`;
  confirmRewind({ title, label: "Restore", command: "restore", folder, path, value: at });
}
