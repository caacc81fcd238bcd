// Formats numbers and times. `null` is a figure that is not known; it must never look like 0.

function compact(number) {
  if (number === null || Number.isNaN(number)) return "–";
  if (number >= 1e6) return `${+(number / 1e6).toFixed(1)} M`;
  if (number >= 1e4) return `${+(number / 1e3).toFixed(1)} k`;
  if (number > 0 && number < 0.1) return "< 0.1";
  return `${+number.toFixed(number >= 10 ? 0 : 1)}`;
}

function size(bytes) {
  if (bytes === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (bytes >= 1024 && unit < units.length - 1) {
    bytes /= 1024;
    unit += 1;
  }
  return `${bytes >= 10 || unit === 0 ? bytes.toFixed(0) : bytes.toFixed(1)}\u00a0${units[unit]}`;
}

/** Formats a setting without rounding it: 840 is "14 min", and 90 is "90 s". */
function duration(seconds) {
  if (seconds === null) return "–";
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"]]
    .find(([length]) => seconds > 0 && seconds % length === 0) ?? [1, "s"];
  return `${seconds / length} ${unit}`;
}

/** Formats the seconds since an event, rounded down. The browser's clock may be behind. */
function age(seconds) {
  const [length, unit] = seconds >= 2 * 86400 ? [86400, "d"] : seconds >= 3600 ? [3600, "h"] : [60, "min"];
  return seconds < 60 ? "just now" : `${Math.floor(seconds / length)} ${unit} ago`;
}

const exact = (count) => count.toLocaleString("en-US");
const milliseconds = (value) => (value === null ? "–" : `${compact(value)}\u00a0ms`);
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;
const clock = (time) => new Date(time).toLocaleTimeString("en-GB");

/** Formats a time in the browser's zone, as 2030-01-31 14:05:09. */
function moment(time) {
  return time === null ? "–" : `${new Date(time).toLocaleDateString("sv-SE")} ${clock(time)}`;
}
