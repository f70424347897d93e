// The body of a message as text, JSON or hex. The API cuts long bodies, and the work here is linear in what is left.
import { h } from './dom.js';
import { size } from './format.js';
import { choice, note } from './parts.js';
import { view } from './router.js';
import { t } from './texts.js';

const BEGINNING_CHARACTERS = 160, INDENT_MAX = 24, COLOURED_TOKENS_MAX = 5000, HEX_ROW_BYTES = 16;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g;

const textOf = (message) => message.body ?? message.bodyBegin;
export const sizeOf = (message) => message.plainBytes ?? message.bodyBytes;

function bytesOf(message) {
  if (textOf(message) !== undefined) return new TextEncoder().encode(textOf(message));
  return Uint8Array.from(atob((message.bodyBase64Url ?? message.bodyBeginBase64Url ?? '').replaceAll('-', '+').replaceAll('_', '/')), (character) => character.charCodeAt(0));
}

export function beginningOf(message) {
  return textOf(message)?.slice(0, BEGINNING_CHARACTERS).replace(/\s+/g, ' ') ?? t('(binary)');
}

function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

// Indents the tokens as they are. Parsing and printing would round large numbers, such as the id of an order.
function indented(text) {
  const tokens = text.match(JSON_TOKEN), isColoured = tokens.length <= COLOURED_TOKENS_MAX;
  const opens = (token) => token === '{' || token === '[', closes = (token) => token === '}' || token === ']';
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  const pieces = tokens.map((token, index) => {
    depth += opens(token) - closes(token);
    if (opens(token)) return closes(tokens[index + 1]) ? token : token + line();
    if (closes(token)) return opens(tokens[index - 1]) ? token : line() + token;
    if (token === ',' || token === ':') return token + (token === ',' ? line() : ' ');
    return isColoured ? h('span', { class: tokens[index + 1] === ':' ? 'name' : token[0] === '"' ? 'string' : 'literal' }, token) : token;
  });
  return isColoured ? pieces : pieces.join('');
}

function hex(bytes) {
  const rows = [];
  for (let at = 0; at < bytes.length; at += HEX_ROW_BYTES) {
    const row = [...bytes.subarray(at, at + HEX_ROW_BYTES)];
    const digits = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ').padEnd(3 * HEX_ROW_BYTES);
    rows.push(`${at.toString(16).padStart(8, '0')}  ${digits} ${row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('')}`);
  }
  return rows.join('\n');
}

// Gives the switch between the forms, and the body in the chosen one.
export function bodyParts(message) {
  const bytes = bytesOf(message), text = textOf(message) ?? new TextDecoder().decode(bytes), canBeJson = isJson(text);
  const usual = canBeJson ? 'json' : textOf(message) === undefined ? 'hex' : 'text';
  const form = ['text', 'json', 'hex'].includes(view.params.as) ? view.params.as : usual;
  const isCut = bytes.length < sizeOf(message);
  return [choice('as', t('Show the body as'), form, [['text', t('Text')], ['json', 'JSON'], ['hex', t('Hex')]]), [
    form === 'json' && !canBeJson && !isCut && note(t('This body is not valid JSON, so it is shown as text.')),
    isCut && note(t('This is the first {shown} of {all}. Download the body to get all of it.', { shown: size(bytes.length), all: size(sizeOf(message)) })),
    h('pre#body', { class: form, tabindex: 0 }, form === 'hex' ? hex(bytes) : form === 'json' && canBeJson ? indented(text) : text),
  ]];
}
