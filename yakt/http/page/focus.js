// Keeps the keyboard's focus near its place when the element that has it is removed, hidden or disabled.

const FOCUSABLE = "a[href], button, input, select, summary, [tabindex]";

const canFocus = (element) => element.matches(FOCUSABLE) && !element.disabled && element.getClientRects().length > 0;

/** An element and its surroundings, nearest first. They are noted in advance, because a removed element has none. */
export function placeOf(element) {
  const place = [];
  for (let at = element; at && at !== document.body; at = at.parentElement) place.push(at, at.nextElementSibling, at.previousElementSibling);
  return place.filter(Boolean);
}

/** Focus the nearest element of a place that is still shown. */
export function focusNear(place) {
  for (const element of place) {
    const found = [element, ...element.querySelectorAll(FOCUSABLE)].find(canFocus);
    found?.focus({ preventScroll: true });
    if (found && document.activeElement === found) return; // what lies behind a dialog refuses the focus
  }
}

/** Call `draw`, and bring the focus back if it has lost it. */
export function keepingFocus(draw) {
  const focused = document.activeElement;
  const place = placeOf(focused);
  draw();
  const isLost = document.activeElement === document.body || (document.activeElement === focused && !focused.getClientRects().length);
  if (place.length && isLost) focusNear(place);
}
