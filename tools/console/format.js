// Numbers, sizes and times as people read them. A value that is not known is a dash, never a zero.
import { t } from './texts.js';

export const DASH = '–';
const known = (format) => (value, ...rest) => (value === null || value === undefined ? DASH : format(value, ...rest));
const whole = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 }), tenths = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });
const two = (number) => String(number).padStart(2, '0');

export const count = known((number) => whole.format(number));
export const rate = known((number) => (number > 0 && number < 0.1 ? '< 0.1' : (number < 100 ? tenths : whole).format(number)));
export const money = (billionths, digits = 6) => (billionths / 1e9).toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
export const sum = (rows, name) => (rows.some((row) => row[name] === null) ? null : rows.reduce((total, row) => total + row[name], 0));
export const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.。]$/.test(text) ? '' : '.'}`;

// The cap of a topic or a group, and whose it is.
export function cap(tps, { capOwner, operatorCap }) {
  if (!(tps > 0)) return t('none');
  if (capOwner !== 'tenant') return t('{n} TPS, set by the operator', { n: count(tps) });
  if (operatorCap > 0) return t('{n} TPS, set by the tenant; the operator allows {most}', { n: count(tps), most: count(operatorCap) });
  return t('{n} TPS, set by the tenant', { n: count(tps) });
}

export const size = known((bytes) => {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes * 1.024)) / 10));
  return `${tenths.format(bytes / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
});

export const duration = known((ms) => {
  if (ms < 1000) return t('{n} ms', { n: count(ms) });
  if (ms < 90e3) return t('{n} s', { n: count(ms / 1000) });
  if (ms < 90 * 60e3) return t('{n} min', { n: tenths.format(ms / 60e3) });
  return ms < 48 * 3600e3 ? t('{n} h', { n: tenths.format(ms / 3600e3) }) : t('{n} d', { n: tenths.format(ms / 86400e3) });
});

// A duration as tidectl takes it, without loss.
export function durationFlag(ms) {
  const [unit, unitMs] = [['h', 3600e3], ['m', 60e3], ['s', 1000], ['ms', 1]].find(([, one]) => ms % one === 0);
  return ms === 0 ? '0s' : `${ms / unitMs}${unit}`;
}

// A size as tidectl takes it, without loss.
export function sizeFlag(bytes) {
  const power = [4, 3, 2, 1, 0].find((one) => bytes % 1024 ** one === 0);
  return bytes === 0 ? '0' : `${bytes / 1024 ** power}${['', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

// Spells out the units of a duration that a visitor has typed, such as 1h30m.
export const spelledDuration = (text) => text.replace(/([\d.]+)\s*([dhms])(?![a-z])/gi, (_, n, unit) => {
  const words = n === '1' ? { d: t('1 day'), h: t('1 hour'), m: t('1 minute'), s: t('1 second') }
    : { d: t('{n} days', { n }), h: t('{n} hours', { n }), m: t('{n} minutes', { n }), s: t('{n} seconds', { n }) };
  return `${words[unit.toLowerCase()]} `;
}).trim();

// Times are shown in the browser's time zone, and in the same way in both languages.
export const secondOf = (at) => Date.parse(at) / 1000;
export const clock = (second) => ((date) => [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(':'))(new Date(second * 1000));
export const day = (at) => ((date) => `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`)(new Date(at));
export const time = known((at) => `${day(at)} ${clock(secondOf(at))}`);
export const exactTime = known((at) => `${time(at)}.${String(new Date(at).getMilliseconds()).padStart(3, '0')}`);
