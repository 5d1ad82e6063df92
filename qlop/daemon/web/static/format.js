// Write texts, numbers and times in the person's language, and in the time zone of the site.

import INDONESIAN from "./indonesian.js";
import { state } from "./state.js";

const SECONDS = [["day", 86400], ["hour", 3600], ["minute", 60], ["second", 1]];
const formats = new Map(); // Creating a format takes much longer than using it.

// Translate a text. "one|many" has the singular and the plural for the value `count`.
export function t(english, values = {}) {
  const isTranslated = state.language === "id" && Object.hasOwn(INDONESIAN, english);
  const forms = (isTranslated ? INDONESIAN[english] : english).split("|");
  const shown = (value) => (typeof value === "number" ? number(value) : value);
  return forms.at(values.count === 1 ? 0 : -1).replace(/{(\w+)}/g, (_, name) => shown(values[name]));
}

function format(kind, options) {
  const key = JSON.stringify([kind, state.language, options]);
  if (!formats.has(key)) formats.set(key, new Intl[kind](state.language === "id" ? "id" : "en-GB", options));
  return formats.get(key);
}

export function number(value, digits = 0) {
  return format("NumberFormat", { maximumFractionDigits: digits }).format(value);
}

// A half is rounded as in the commands: 12.5 is 12.
export function percent(share) {
  return `${format("NumberFormat", { maximumFractionDigits: share < 0.1 ? 1 : 0, roundingMode: "halfEven" }).format(share * 100)}%`;
}

export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${number(bytes / 1024 ** power, 1)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

function inZone(at, options) {
  return format("DateTimeFormat", { ...options, timeZone: state.site.zone }).format(new Date(at));
}

export const clock = (at) => inZone(at, { hour: "2-digit", minute: "2-digit" });
export const day = (at) => inZone(at, { day: "numeric", month: "short" });

export const date = (at) => format("DateTimeFormat", { day: "numeric", month: "short", timeZone: "UTC" }).format(at);

// Return a number of seconds in its largest unit that occurs at least twice: "36 hours".
export function duration(seconds) {
  const [unit, length] = unitFor(seconds);
  return format("NumberFormat", { style: "unit", unit, unitDisplay: "long", maximumFractionDigits: seconds < 10 * length ? 1 : 0 }).format(seconds / length);
}

const unitFor = (seconds) => SECONDS.find(([, length]) => seconds >= 2 * length) ?? SECONDS.at(-1);

export function time(at) {
  const isOtherYear = new Date(at).getFullYear() !== new Date(state.site.now).getFullYear();
  return `${isOtherYear ? inZone(at, { dateStyle: "medium" }) : day(at)}, ${inZone(at, { timeStyle: "medium" })} ${zoneName(at)}`;
}

export function zoneName(at) {
  // Only the Indonesian format knows the names WIB, WITA and WIT. It is the same elsewhere: GMT+1.
  const zoneOptions = { timeZone: state.site.zone, timeZoneName: "short" };
  if (!formats.has(state.site.zone)) formats.set(state.site.zone, new Intl.DateTimeFormat("id", zoneOptions));
  return formats.get(state.site.zone).formatToParts(new Date(at)).at(-1).value;
}

// Ages use the daemon's clock, because the clock of a phone or a wall display may be wrong.
export function ago(at) {
  if (state.isLost) return time(at);
  const seconds = Math.max(0, (new Date(state.site.now) - new Date(at)) / 1000);
  const [unit, length] = unitFor(seconds);
  const age = format("NumberFormat", { style: "unit", unit, unitDisplay: "long" }).format(Math.floor(seconds / length));
  return t("{age} ago", { age });
}
