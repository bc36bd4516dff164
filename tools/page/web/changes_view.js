// The recent changes, in the groups that `kvfs undo` takes back.

import { look } from "./api.js";
import { announce } from "./dialog.js";
import { button, fillIfChanged, h, link, name } from "./dom.js";
import { plural, when } from "./format.js";
import { relativeTo } from "./names.js";
import { undo } from "./rewind.js";

const GROUPS_PER_PAGE = 20;
const CHANGES_PER_GROUP = 5;
const VERB_CLASSES = { created: "good", deleted: "bad" };
const VIEW_OF_TYPE = { directory: "files", file: "file" };

function changeRow(folder, group, change) {
  const view = VIEW_OF_TYPE[change.type];
  const path = (change.to ?? change.path).replace(/\/$/, "");  // the folder itself has a slash
  const at = change.change === "deleted" ? group.before : "";
  const label = [name(relativeTo(folder, path)), change.type === "directory" && "/"];
  const target = view ? link({ view, folder, path, at }, label) : label;
  return h("li.change",
    h(`span.verb.${VERB_CLASSES[change.change] ?? "soft"}`, change.change),
    h("span", change.to && [name(relativeTo(folder, change.path)), " → "], target));
}

function groupRow(folder, group) {
  const shown = group.changes.slice(0, CHANGES_PER_GROUP);
  const rest = group.count - shown.length;
  return h("li.bar",
    h("div.grow",
      h("p", h("b", name(group.machine)), h("span.soft", ` ${when(group.last)}`)),
      h("ul", shown.map((change) => changeRow(folder, group, change))),
      rest > 0 && h("p.soft", `and ${plural(rest, "other change")}`)),
    h("div.bar",
      h("span.soft", link({ view: "files", folder, at: group.before }, "Files before this")),
      button("Undo", () => undo(folder, group), `${group.machine}, ${when(group.last)}`)));
}

export function changesView({ folder }) {
  const element = h("div.stack");
  let limit = GROUPS_PER_PAGE;

  function showOlder() {
    limit *= 2;
    refresh().catch((error) => announce(error.message));
  }

  function build({ groups, hasMore }) {
    if (groups.length === 0) {
      return h("p.card.empty", "No changes to show.");
    }
    return [
      h("ul.card", groups.map((group) => groupRow(folder, group))),
      hasMore && button("Show older changes", showOlder),
    ];
  }

  async function refresh() {
    const { json } = await look("changes", folder, limit);
    fillIfChanged(element, { groups: json.groups, hasMore: json.has_more_groups }, build);
  }

  return { element, refresh };
}
