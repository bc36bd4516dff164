// The dialog in which each action says what it will do, before it does it.

import { button, errorText, fill, h, set } from "./dom.js";
import { printable } from "./names.js";

const NOTICE_MILLIS = 6000;
let noticeTimer;
let actionsUnderWay = 0;

/** The event "acted" follows the end of each action. */
export const isActing = () => actionsUnderWay > 0;

export function announce(text) {
  const notice = document.getElementById("notice");
  notice.textContent = printable(text);
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => notice.replaceChildren(), NOTICE_MILLIS);
}

/** What `perform()` gives if it has done nothing, because the files are no longer as shown. */
export const OUTDATED = Symbol("outdated");

/**
 * Asks, and then acts.
 * `explain()` gives the `content` to show, and `isPossible: false` if there is nothing to confirm.
 * `perform()` gives a sentence to announce, OUTDATED to ask again, or else elements that stay in the dialog to be read.
 */
export async function confirmAction({ title, label, isDangerous = false, explain, perform }) {
  const body = set(h("div.stack", h("p.soft", "Checking what this would do…")), { ariaLive: "polite" });
  const dialog = set(h("dialog"), { ariaLabel: printable(title), onclose: () => dialog.remove() });
  const cancel = button("Cancel", () => dialog.close());
  const confirm = set(button(label, run), { className: isDangerous ? "danger" : "primary", disabled: true });

  function finish(content) {
    fill(body, content);
    confirm.remove();
    set(cancel, { textContent: "Close", disabled: false }).focus();
    if (!dialog.open) {  // a browser lets a repeated Escape close any dialog
      document.body.append(dialog);
      dialog.showModal();
    }
  }

  async function run() {
    set(confirm, { textContent: "Working…", disabled: true });
    cancel.disabled = true;
    actionsUnderWay += 1;
    dialog.oncancel = (event) => event.preventDefault();
    const outcome = await perform().catch(errorText);
    actionsUnderWay -= 1;
    dialog.oncancel = null;
    if (typeof outcome === "string") {
      dialog.close();
      announce(outcome);
    } else if (outcome === OUTDATED) {
      cancel.disabled = false;
      confirm.textContent = label;
      await ask(h("p.warn", "This has changed since it was shown, so nothing was done."));
    } else {
      finish(outcome);
    }
    document.dispatchEvent(new Event("acted"));
  }

  async function ask(notice) {
    const { content, isPossible = true } = await Promise.try(explain).catch((error) => ({
      content: errorText(error),
      isPossible: false,
    }));
    if (isPossible) {
      fill(body, notice, content);
      confirm.disabled = false;
    } else if (dialog.open) {
      finish([notice, content]);
    }
  }

  dialog.append(h("div.stack", h("h2", title), body, h("footer.bar", cancel, confirm)));
  document.body.append(dialog);
  dialog.showModal();
  await ask();
}

/** Returns an `explain` for an action that has no dry run. */
export const saying = (...sentences) => () => ({ content: sentences.filter(Boolean).map((text) => h("p", text)) });

/** Returns a list of the first rows. `total` counts those that the command has left out too. */
export function shortList(rows, build, total = rows.length) {
  const shown = rows.slice(0, 100);
  const rest = total - shown.length;
  return shown.length > 0 && set(h("ul", shown.map(build), rest > 0 && h("li.soft", `and ${rest} more`)), { tabIndex: 0 });
}
