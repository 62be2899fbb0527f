// Keeps the keyboard's focus near its place when the element that has it is removed, hidden or disabled.
// Keeps buttons that are pressed repeatedly where they are in the window.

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

/** Call `draw`, and scroll so that the buttons for steps or pages that the reader is using stay where they were in the window. */
export function keepingPlace(draw) {
  const steps = document.querySelector(".steps:hover");
  const held = steps ?? document.querySelector(".pages:focus-within");
  const before = held?.getBoundingClientRect();
  draw();
  document.body.style.marginTop = "";
  if (!held?.getClientRects().length || before.bottom < 0 || before.top > innerHeight) return;
  const shift = () => held.getBoundingClientRect().top - before.top;
  if (shift()) (held.closest("dialog") ?? window).scrollBy(0, shift());
  // The steps are near the top of the page, where it may be unable to scroll that far.
  if (steps && shift()) document.body.style.marginTop = `${-shift()}px`;
}
