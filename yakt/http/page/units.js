// Adds units to the values of Kafka's configs, which the log has as plain numbers. Pure.

const TIMES = [[86_400_000, "day"], [3_600_000, "hour"], [60_000, "minute"], [1000, "second"]];
const SIZES = [[2 ** 40, "TiB"], [2 ** 30, "GiB"], [2 ** 20, "MiB"], [2 ** 10, "KiB"]];
const LONG_MAX = "9223372036854775807";
const decimal = new Intl.NumberFormat("en-GB", { maximumFractionDigits: 1 });

/** The value in the largest unit that it reaches, or "" if it reaches none. A rounded figure is marked with "about". */
function scaled(value, units, plural = "") {
  const [size, name] = units.find(([least]) => value >= least) ?? [];
  if (!size) return "";
  const figure = decimal.format(value / size);
  return `${(value * 10) % size ? "about " : ""}${figure} ${name}${figure === "1" ? "" : plural}`;
}

export const rate = (bytes) => `${scaled(bytes, SIZES) || `${bytes} B`}/s`;

function inWords(key, value) {
  if (key.endsWith(".ms")) return scaled(value, TIMES, "s");
  if (key.endsWith(".bytes")) return scaled(value, SIZES);
  return /\.(throttled\.rate|bytes\.per\.second)$/.test(key) ? rate(value) : "";
}

/** What follows the value of a config, such as " (7 days)"; "" if the config has no unit. */
export function unitNote(key, value) {
  const words = /^\d{1,19}$/.test(value) ? inWords(key, Number(value)) : "";
  return words && ` (${value === LONG_MAX ? "no limit" : words})`;
}
