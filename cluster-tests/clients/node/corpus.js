'use strict';
// The messages of the end-to-end tests: message i is the same bytes in every language, so a receiver
// checks it from its number alone. Java's twin is Corpus.java.

const SIZES = [1, 2, 3, 7, 64, 100, 255, 256, 257, 500, 1000, 1023, 1024, 1025, 1500, 2048];
const TAGS = ['red', 'green', 'blue', 'TagA', ''];

exports.size = (i, bodyMax) => {
  if (i % 2500 === 11) return bodyMax;
  if (i % 1000 === 7) return 1 << 20;
  if (i % 500 === 3) return 300000 + i % 977;
  if (i % 100 === 1) return 65536 - 3 + i % 7;
  return SIZES[i % SIZES.length];
};
exports.body = (i, bodyMax) => {
  const bytes = Buffer.alloc(exports.size(i, bodyMax));
  for (let j = 0; j < bytes.length; j++) bytes[j] = (i * 31 + j * 7 + (j >> 8)) & 0xff;
  return bytes;
};
exports.tag = i => TAGS[i % TAGS.length] || undefined;
exports.keys = i => (i % 3 === 0 ? [] : i % 3 === 1 ? [`key-${i}`] : [`key-${i}`, `schlüssel-${i}`]);
exports.properties = i => new Map([['i', String(i)], ['grüße', `welt-${i}-世界-😀`], ['empty-ish', ' x ']]);

// What differs, as one line; '' when the delivered message is message i to the last bit.
exports.difference = (i, view, bodyMax) => {
  if (view.corrupted) return `message ${i}: digest says corrupted`;
  if (!view.body.equals(exports.body(i, bodyMax))) return `message ${i}: body differs (${view.body.length} bytes)`;
  if ((view.tag || '') !== (exports.tag(i) || '')) return `message ${i}: tag '${view.tag}'`;
  if (JSON.stringify([...view.keys].sort()) !== JSON.stringify(exports.keys(i).sort())) return `message ${i}: keys ${view.keys}`;
  for (const [key, value] of exports.properties(i)) {
    if (view.properties.get(key) !== value) return `message ${i}: property ${key} is '${view.properties.get(key)}'`;
  }
  return '';
};
