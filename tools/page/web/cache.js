// The actions that decide which content a thin machine keeps.

import { act } from "./api.js";
import { confirmAction, saying } from "./dialog.js";
import { button } from "./dom.js";
import { size } from "./format.js";
import { relativeTo } from "./names.js";

const ACTIONS = {
  pin: {
    label: "Pin",
    effect: "This machine will fetch all of it now, and keep it and its later changes for offline use.",
    outcome: (done) => `Pinned ${size(done.bytes)}, of which ${size(done.absent_bytes)} will be fetched.`,
  },
  unpin: {
    label: "Unpin",
    effect: "The content will stay on this machine only until the cache needs its room.",
    outcome: () => "Unpinned.",
  },
  evict: {
    label: "Evict",
    effect: "This frees the space of the content that a full machine has confirmed. The names stay, " +
      "and opening a file fetches it again, for which another machine must be on.",
    outcome: (done) => `Freed ${size(done.evicted_bytes)}; ${size(done.bytes - done.absent_bytes)} stays here.`,
  },
};

/** `command` is "pin", "unpin" or "evict". */
export function cacheButton(command, folder, path) {
  const { label, effect, outcome } = ACTIONS[command];
  const subject = relativeTo(folder, path);
  const ask = () => confirmAction({
    title: `${label} ${subject}?`,
    label,
    explain: saying(effect),
    perform: async () => outcome((await act(command, path)).json),
  });
  return button(label, ask, subject);
}

export const pinnedPaths = (folder, status) =>
  (status.cache?.pins ?? []).map((pin) => (pin === "/" ? folder : folder + pin));
