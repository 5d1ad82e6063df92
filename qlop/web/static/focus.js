// Keep the keyboard focus near its place when new data moves, disables or removes its element.

let places = []; // The focused element, then its replacements. They stay while a dialog is open.

export function keepingFocus(draw) {
  if (!document.querySelector("dialog")) places = placesNear(document.activeElement);
  draw();
  if (document.activeElement !== document.body && !document.activeElement.disabled) return;
  const place = places.find((element) => element.isConnected && !element.disabled);
  if (!place || document.querySelector("dialog")) return;
  if (place.tabIndex < 0) place.tabIndex = -1;
  place.focus({ preventScroll: true });
}

// Another button is never a replacement: a second Enter must not begin another order.
function placesNear(focused) {
  const found = [];
  for (let element = focused; element.closest("main"); element = element.parentElement) {
    found.push(element);
    if (element.nextElementSibling?.matches("li, tr, section")) found.push(element.nextElementSibling);
  }
  return found;
}
