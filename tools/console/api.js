// Requests to the HTTP API of the metadata node that served the page.
import { sentence } from './format.js';
import { t } from './texts.js';

const REQUEST_MS = 60000;
let login = null; // in memory only, so a reload asks again

export class ApiError extends Error {
  // The status 0 means that no answer came.
  constructor(status, message, hint) {
    super(message);
    Object.assign(this, { status, hint });
  }
}

export const explain = (error) => [error.message, error.hint].filter(Boolean).map((text) => sentence(String(text))).join(' ');
export const isLoggedIn = () => login !== null;

export function setLogin(key, secret) {
  login = key === undefined ? null : `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${key}:${secret}`)))}`;
}

// path`topics/${name}` encodes the names in a path.
export const path = (parts, ...names) => String.raw(parts, ...names.map(encodeURIComponent));
export const queryOf = (values) => Object.entries(values).filter(([, value]) => value !== undefined && value !== null && value !== '')
  .map(([name, value]) => path`${name}=${value}`).join('&');

async function request(method, where, { query = {}, body, signal, timeoutMs = REQUEST_MS, onCost, as = 'json' }) {
  const search = queryOf(query), headers = {}, limit = AbortSignal.timeout(timeoutMs);
  if (login) headers.Authorization = login;
  if (method !== 'GET') headers['X-TideMQ-Request'] = '1';
  if (body) headers['Content-Type'] = 'application/json';
  let response, content;
  try {
    response = await fetch(`api/v1/${where}${search && '?'}${search}`, {
      method, headers, body: JSON.stringify(body), credentials: 'omit', cache: 'no-store', signal: signal ? AbortSignal.any([signal, limit]) : limit,
    });
    content = await (response.ok ? response[as]() : response.json().catch(() => ({ error: `HTTP ${response.status}` })));
  } catch {
    throw new ApiError(0, t('This metadata node does not answer.'), method !== 'GET' && t('The change may have been made. Check before you repeat it.'));
  }
  onCost?.(Number(response.headers.get('X-TideMQ-Cost-Ms')) || 0);
  if (!response.ok) throw new ApiError(response.status, String(content.error), content.hint);
  return { content, response };
}

export const get = async (where, query, options) => (await request('GET', where, { query, ...options })).content;

// The values are the flags of the command. They go into the body, except for a DELETE.
export const change = async (method, where, values) => (await request(method, where, method === 'DELETE' ? { query: values } : { body: values })).content;

// For a part that a page can do without: gives { data } or { error }.
export const settled = (promise) => promise.then((data) => ({ data }), (error) => ({ error }));

// A plain link would lack the login, so the page fetches the file and hands it to the browser.
export async function download(where, query) {
  const { content, response } = await request('GET', where, { query, as: 'blob' });
  const link = document.createElement('a');
  link.download = /filename="([^"]+)"/.exec(response.headers.get('Content-Disposition'))?.[1] ?? 'download';
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), REQUEST_MS);
}
