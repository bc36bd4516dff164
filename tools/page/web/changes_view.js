// The recent changes, in the steps that `kvfs undo` takes back.

import { look } from "./api.js";
import { announce } from "./dialog.js";
import { button, fillIfChanged, h, link, name } from "./dom.js";
import { plural, when } from "./format.js";
import { relativeTo } from "./names.js";
import { authorOf, undo } from "./rewind.js";

const STEPS_PER_PAGE = 20;
const CHANGES_PER_STEP = 5;
const VERB_CLASSES = { created: "good", deleted: "bad" };
const VIEW_OF_TYPE = { directory: "files", file: "file" };

function changeRow(folder, step, change) {
  const view = VIEW_OF_TYPE[change.type];
  const path = (change.to ?? change.path).replace(/\/$/, "");  // the folder itself has a slash
  const at = change.change === "deleted" ? step.before : "";
  const label = [name(relativeTo(folder, path)), change.type === "directory" && "/"];
  const target = view ? link({ view, folder, path, at }, label) : label;
  return h("li.change",
    h(`span.verb.${VERB_CLASSES[change.change] ?? "soft"}`, change.change),
    h("span", change.to && [name(relativeTo(folder, change.path)), " → "], target));
}

// Another machine's step counts from its arrival, which may be long after it was made.
function timeOf(step) {
  if (step.is_running) {
    return `since ${when(step.first)}`;
  }
  return step.is_other_machine ? `arrived ${when(step.last)}` : when(step.last);
}

function stepRow(folder, step) {
  const shown = step.changes.slice(0, CHANGES_PER_STEP);
  const rest = step.count - shown.length;
  return h("li.bar",
    h("div.grow",
      h("p", h("b", name(authorOf(step))), h("span.soft", ` ${timeOf(step)} · ${step.id}`),
        step.undoes && h("span.badge", `undoes ${step.undoes}`),
        step.is_undone && h("span.badge", "undone")),
      h("ul", shown.map((change) => changeRow(folder, step, change))),
      rest > 0 && h("p.soft", `and ${plural(rest, "other change")}`)),
    h("div.bar",
      h("span.soft", link({ view: "files", folder, at: step.before }, "Files before this")),
      button("Undo", () => undo(folder, step), `${authorOf(step)}, ${when(step.last)}`)));
}

export function changesView({ folder }) {
  const element = h("div.stack");
  let limit = STEPS_PER_PAGE;

  function showOlder() {
    limit *= 2;
    refresh().catch((error) => announce(error.message));
  }

  function build({ steps, hasMore }) {
    if (steps.length === 0) {
      return h("p.card.empty", "No changes to show.");
    }
    return [
      h("ul.card", steps.map((step) => stepRow(folder, step))),
      hasMore && button("Show older changes", showOlder),
    ];
  }

  async function refresh() {
    const { json } = await look("changes", folder, limit);
    fillIfChanged(element, { steps: json.groups, hasMore: json.has_more_groups }, build);
  }

  return { element, refresh };
}
