// Formats numbers, sizes and times. Every function returns a dash for an unknown value.

export const UNKNOWN = '–';

/** The latest time that a JavaScript Date can represent. A record's timestamp can be later than this time. */
const LATEST_DATE = 8.64e15;

const integers = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const abbreviated = new Intl.NumberFormat('en-US', { notation: 'compact', maximumFractionDigits: 1 });

const withDashIfUnknown = (format) => (value) => (value === null || value === undefined ? UNKNOWN : format(value));
const padWithZeros = (value, length = 2) => String(value).padStart(length, '0');

/** Formats an integer with thousands separators: 1,234,567. */
export const count = withDashIfUnknown((value) => integers.format(value));

/** Abbreviates a number: 1.2M. */
export const compact = withDashIfUnknown((value) => abbreviated.format(value < 10 ? value : Math.round(value)));

/** Formats a rate per second: 1.2K/s. */
export const rate = withDashIfUnknown((value) => `${compact(value)}/s`);

/** Formats a count with its noun: 1 partition, 2 partitions. */
export function plural(value, singular, several = `${singular}s`) {
  return `${count(value)} ${value === 1 ? singular : several}`;
}

/** Formats a size in binary units: 1.5 MiB. */
export const bytes = withDashIfUnknown((value) => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  const scaled = value / 1024 ** power;
  return `${Number(scaled.toFixed(power === 0 || scaled >= 100 ? 0 : 1))} ${units[power]}`;
});

/** Formats a byte rate: 1.5 MiB/s. */
export const byteRate = withDashIfUnknown((value) => `${bytes(value)}/s`);

/** Formats milliseconds with at most two units: 250 ms, 4.2 s, 3 min 20 s, 7 d. */
export const duration = withDashIfUnknown((milliseconds) => {
  if (milliseconds === 0) return '0 s';
  if (milliseconds < 1000) return `${Math.round(milliseconds)} ms`;
  if (milliseconds < 10_000) return `${Number((milliseconds / 1000).toFixed(1))} s`;
  const seconds = Math.round(milliseconds / 1000);
  const parts = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'min'],
    [seconds % 60, 's'],
  ];
  const first = parts.findIndex(([amount]) => amount > 0);
  return parts
    .slice(first, first + 2)
    .filter(([amount]) => amount > 0)
    .map(([amount, unit]) => `${count(amount)} ${unit}`)
    .join(' ');
});

/** Formats a duration that is given in seconds. */
export const seconds = withDashIfUnknown((value) => duration(value * 1000));

/** Formats a Unix time in milliseconds as the local time of day: 14:03:09. */
export const clock = withDashIfUnknown((time) => {
  const date = new Date(time);
  return `${padWithZeros(date.getHours())}:${padWithZeros(date.getMinutes())}:${padWithZeros(date.getSeconds())}`;
});

/** Formats a Unix time in milliseconds as the local date and time: 2026-01-31 14:03:09. */
export const dateTime = withDashIfUnknown((time) => {
  const date = new Date(time);
  return `${date.getFullYear()}-${padWithZeros(date.getMonth() + 1)}-${padWithZeros(date.getDate())} ${clock(time)}`;
});

/** Formats a record timestamp like `dateTime`, with milliseconds. Kafka uses -1 for a record without a timestamp. */
export const timestamp = withDashIfUnknown((time) => {
  if (time < 0) return UNKNOWN;
  return time > LATEST_DATE ? String(time) : `${dateTime(time)}.${padWithZeros(time % 1000, 3)}`;
});

/** Turns a constant such as PREPARING_REBALANCE or PreparingRebalance into "Preparing rebalance". */
export const words = withDashIfUnknown((constant) => {
  const text = constant
    .replace(/([a-z])([A-Z])/g, '$1 $2')
    .replace(/[_-]/g, ' ')
    .toLowerCase();
  return text.charAt(0).toUpperCase() + text.slice(1);
});

/** Returns the sum of `value(item)` over all items. The sum is unknown (null) if any value is unknown. */
export function sum(items, value) {
  const values = items.map((item) => value(item) ?? null);
  return values.includes(null) ? null : values.reduce((total, each) => total + each, 0);
}
