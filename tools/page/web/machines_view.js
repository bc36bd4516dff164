// The machines and vaults of a folder, and inviting or removing a machine.

import { act } from "./api.js";
import { announce, confirmAction } from "./dialog.js";
import { button, fillIfChanged, h, name, set, textBlock } from "./dom.js";
import { duration, size, when } from "./format.js";
import { baseName, relativeTo } from "./names.js";

function checkbox(text) {
  const input = set(h("input"), { type: "checkbox" });
  return { input, label: h("label", input, ` ${text}`) };
}

function invite(folder, status) {
  const readOnly = checkbox("Read-only: the machine gets every change, but can make none");
  const explain = () => ({
    content: [
      h("p", "This makes a token with which one machine can join within an hour. That machine gets all files in ",
        name(folder), ", so pass the token on like a password."),
      status.kind === "standalone" && h("p.warn", "The first invitation remounts the folder, which must not be in " +
        "use then. From then on it listens for other machines. This cannot be undone."),
      readOnly.label,
    ],
  });
  async function perform() {
    const { text, messages } = await act(readOnly.input.checked ? "invite-read-only" : "invite", folder);
    const token = text.trim();
    const copy = () => navigator.clipboard.writeText(token).then(
      () => announce("The token is copied."), (error) => announce(error.message));
    // A token in a command line would stay in the shell's history.
    return [
      h("p", "On the other machine, run ", h("code", "kvfs join ~/FOLDER"), " and paste this token:"),
      textBlock(token),
      h("div.bar", button("Copy the token", copy)),
      messages.split("\n").map((line) => line && h("p.soft", line)),
    ];
  }
  confirmAction({ title: `Invite a machine to ${baseName(folder)}`, label: "Make a token", explain, perform });
}

function remove(folder, machine) {
  const evenIfRunning = checkbox("Also if it is running, as a stolen machine may be");
  const explain = () => ({
    content: [
      h("p", name(machine.name), " will get no more changes of this folder. It keeps the files that it has, and " +
        "the changes that it has not sent stay only on its disk."),
      evenIfRunning.label,
    ],
  });
  async function perform() {
    const { text, messages } = await act(evenIfRunning.input.checked ? "remove-running" : "remove", folder, machine.node_id);
    return textBlock((text + messages).trim());
  }
  confirmAction({ title: `Remove ${machine.name}?`, label: "Remove", isDangerous: true, explain, perform });
}

// The size of a file that is being received is not known yet, and its name may not be either.
function transferRow(folder, transfer) {
  const hasSize = transfer.size !== null;
  const facts = [
    hasSize && `${size(transfer.left_bytes)} of ${size(transfer.size)} left`,
    transfer.bytes_per_second > 0 && `${size(transfer.bytes_per_second)}/s`,
    transfer.seconds_left !== null && `about ${duration(transfer.seconds_left)}`,
  ];
  return h("div.transfer",
    h("p", transfer.direction === "sending" ? "Sending " : "Receiving ",
      transfer.path === null ? "a file" : name(relativeTo(folder, transfer.path))),
    hasSize && set(h("progress"), { value: 1 - transfer.left_bytes / transfer.size, ariaLabel: "Progress" }),
    h("p.soft", facts.filter(Boolean).join(" · ")));
}

function machineRow(folder, machine) {
  const isOn = machine.is_self || machine.is_reachable;
  return h("li.bar",
    h("div.grow",
      h("p", h("b", name(machine.name)), machine.read_only && h("span.badge.soft", "read-only")),
      h("p", h(`span.dot.${isOn ? "good" : "soft"}`, machine.state),
        machine.path && h("span.soft", ` · ${machine.path} ${machine.path_address}`)),
      machine.transfer && transferRow(folder, machine.transfer)),
    !machine.is_self && button("Remove", () => remove(folder, machine), machine.name));
}

function vaultRow(vault) {
  const visitRow = (machine) => h("li.soft", name(machine.name),
    machine.last_visit_millis > 0 ? ` was last there ${when(machine.last_visit_millis)}` : " has not been there yet");
  return h("li",
    h("p", h("b", name(vault.place))),
    h(vault.problem ? "p.warn" : "p", vault.summary),
    h("ul", vault.machines.map(visitRow)));
}

export function machinesView({ folder, hasRing }) {
  const element = h("div.stack");
  const build = (status) => [
    h("div.bar", h("h2.grow", "Machines"), set(button("Invite a machine", () => invite(folder, status)), { className: "primary" })),
    status.machines.length > 0
      ? h("ul.card", status.machines.map((machine) => machineRow(folder, machine)))
      : h("p.card.empty", "This folder is only on this machine."),
    status.vaults.length > 0 && [h("h2", "Vaults"), h("ul.card", status.vaults.map(vaultRow))],
    hasRing && h("p.soft", set(h("a", "Details for operators"), { href: "ring" })),
  ];
  const refresh = ({ kind, machines, vaults }) => fillIfChanged(element, { kind, machines, vaults }, build);
  return { element, refresh };
}
