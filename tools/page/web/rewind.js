// The two actions that go back in time: undoing a group of changes, and restoring a path.

import { act, dryRun } from "./api.js";
import { confirmAction, shortList } from "./dialog.js";
import { h, name } from "./dom.js";
import { plural, when } from "./format.js";
import { relativeTo } from "./names.js";

function failedSteps(folder, result) {
  const failed = result.steps.filter((step) => step.action === "failed");
  return shortList(failed, (step) =>
    h("li", h("span.verb.warn", "leave"), name(relativeTo(folder, step.path)), h("span.soft", ` ${step.error}`)),
  result.failed);
}

/** Returns such as "restore 3 items and remove 1 item", without a part that is 0. */
function countsText({ restored, removed }, restoreVerb, removeVerb) {
  return [
    (restored > 0 || removed === 0) && `${restoreVerb} ${plural(restored, "item")}`,
    removed > 0 && `${removeVerb} ${plural(removed, "item")}`,
  ].filter(Boolean).join(" and ");
}

function explainPlan(folder, plan) {
  const count = plan.restored + plan.removed;
  if (count === 0 && plan.is_complete) {
    return { content: [h("p", "Nothing would change."), failedSteps(folder, plan)], isPossible: false };
  }
  const stepRow = (step) => h("li",
    step.action === "removed" ? h("span.verb.bad", "remove") : h("span.verb.good", "restore"),
    name(relativeTo(folder, step.path)),
    step.is_exact === false && h("span.soft", ` from ${when(step.since)}, the nearest version that was kept`));
  return {
    content: [
      h("p", `This will ${countsText(plan, "restore", "remove")}`,
        plan.is_complete ? "." : ", and more that were not counted.", " You can undo it afterwards."),
      failedSteps(folder, plan),
      shortList(plan.steps.filter((step) => step.action !== "failed"), stepRow, count),
    ],
  };
}

function confirmRewind({ title, label, command, folder, path, value }) {
  confirmAction({
    title,
    label,
    explain: async () => explainPlan(folder, (await dryRun(command, path, value)).json),
    async perform() {
      const { json: done, messages } = await act(command, path, value);
      const summary = `${countsText(done, "restored", "removed").replace(/^r/, "R")}.`;
      if (done.failed === 0 && done.is_complete) {
        return summary;
      }
      return [h("p", summary), failedSteps(folder, done), messages && h("p.warn", messages.trim())];
    },
  });
}

export function undo(folder, group) {
  const title = `Undo the changes of ${group.machine}, ${when(group.last)}?`;
  confirmRewind({ title, label: "Undo", command: "undo", folder, path: folder, value: group.id });
}

export function restore(folder, path, at) {
  const title = `Restore ${relativeTo(folder, path)} as it was ${when(at)}?`;
  confirmRewind({ title, label: "Restore", command: "restore", folder, path, value: at });
}
