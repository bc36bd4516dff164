// Builds elements. Other machines choose the names, so every string enters the page as text.

import { printable, queryString } from "./names.js";

const toNodes = (children) =>
  children.flat(Infinity).filter(Boolean).map((child) => (child instanceof Node ? child : printable(child)));

/** `kind` is a tag with its classes, such as "p.soft". Children that are false or empty are left out. */
export function h(kind, ...children) {
  const [tag, ...classes] = kind.split(".");
  const element = document.createElement(tag);
  element.classList.add(...classes);
  element.append(...toNodes(children));
  return element;
}

/** Sets properties of an element, and returns it. */
export const set = Object.assign;

/** Keeps the direction of a name's script from affecting the text around it. */
export const name = (text) => h("bdi", text);

/** `subject` tells a screen reader which of the many equal buttons this is. */
export function button(label, onclick, subject) {
  const ariaLabel = subject ? printable(`${label}: ${subject}`) : null;
  return set(h("button", label), { type: "button", onclick, ariaLabel });
}

/** A place has a `view` and a `folder`, and may have a `path` and a time `at`. */
export const addressOf = (place) => `#${queryString(place)}`;
export const link = (place, ...children) => set(h("a", ...children), { href: addressOf(place) });

export function textBlock(text) {
  return set(h("pre"), { textContent: printable(text, "\n\r\t"), tabIndex: 0 });
}

export function errorText(error) {
  return set(h("div.bad", error.message.split("\n").map((line) => h("p", line))), { role: "alert" });
}

/** Replaces the children, and keeps the keyboard's focus on the control that had it. */
export function fill(container, ...children) {
  const identity = (control) => control.getAttribute("href") ?? control.ariaLabel ?? control.textContent;
  const focused = container.contains(document.activeElement) ? document.activeElement : null;
  container.replaceChildren(...toNodes(children));
  if (focused) {
    const twin = [...container.querySelectorAll("a, button")].find((one) => identity(one) === identity(focused));
    (focused.isConnected ? focused : twin)?.focus({ preventScroll: true });
  }
}

const lastShown = new WeakMap();

/** Fills the container from `build(data)`, unless it shows that data already. A selection thus survives. */
export function fillIfChanged(container, data, build) {
  const text = JSON.stringify(data);
  if (lastShown.get(container) !== text) {
    fill(container, build(data));
    lastShown.set(container, text);
  }
}

/** Returns an element that will show what the promise gives, or its error. */
export function whenReady(promise) {
  const element = h("div.stack", h("p.soft", "Loading…"));
  promise.catch(errorText).then((content) => fill(element, content));
  return element;
}
