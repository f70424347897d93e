// Requests to the HTTP API of the metadata node that served the page.
import { sentence } from './format.js';
import { t } from './texts.js';

const REQUEST_MS = 60000;

// The browser keeps a token that expires, and never the secret key. A cookie would also go to the other ports of this host, and with
// the requests of other sites. The storage belongs to one port, and the path tells clusters behind one proxy apart.
const TOKEN_ITEM = `tidemq.token ${new URL('.', location.href).pathname}`;
let token = withStorage((storage) => storage.getItem(TOKEN_ITEM));

// If the browser forbids the storage, a login lasts until the next reload.
function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}

function setToken(text) {
  token = text;
  withStorage((storage) => (text === null ? storage.removeItem(TOKEN_ITEM) : storage.setItem(TOKEN_ITEM, text)));
}

// Another tab has logged in or out.
addEventListener('storage', ({ key, newValue }) => {
  if (key !== TOKEN_ITEM && key !== null) return;
  token = newValue;
  dispatchEvent(new Event('login-changed'));
});

export class ApiError extends Error {
  // The status 0 means that no answer came. `rest` has the parameter that continues a search that ran out of time.
  constructor(status, message, hint, { partial, continue: rest } = {}) {
    super(message);
    Object.assign(this, { status, hint, partial, rest });
  }
}

export const explain = (error) => [error.message, error.hint].filter(Boolean).map((text) => sentence(String(text))).join(' ');
export const isLoggedIn = () => token !== null;

// The browser forgets the token even if the node cannot end it, because the next visitor must not find it.
export async function logOut() {
  const { error } = await settled(request('POST', 'logout', {}));
  setToken(null);
  if (error && error.status !== 401) throw error;
}

// A login proxy, such as oauth2-proxy, needs its cookie, and adds the person's token to each request. Without a proxy the requests
// carry no credentials of the browser, because it would otherwise answer each 401 with its own password dialog.
let hasProxy = false;
export const isBehindProxy = () => hasProxy;
export const leaveProxy = () => location.assign(`/oauth2/sign_out?${queryOf({ rd: location.pathname })}`);

// A metadata node never redirects, and each of its refusals has an `error`.
const isProxyRefusal = async (response) => response.type === 'opaqueredirect'
  || ([401, 403].includes(response.status) && !(await response.clone().json().catch(() => null))?.error);

// Returns null if the proxy wants a new login. A request that the proxy has refused did not reach the node, so it is safe to repeat.
async function send(url, options) {
  const hasCookie = hasProxy, response = await fetch(url, { ...options, credentials: hasCookie ? 'same-origin' : 'omit', redirect: 'manual', cache: 'no-store' });
  if (!await isProxyRefusal(response)) return response;
  hasProxy = true;
  return hasCookie ? null : send(url, options);
}

export async function logIn(key, secret) {
  const authorization = `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${key}:${secret}`)))}`;
  setToken((await request('POST', 'login', { authorization })).content.token);
}

// path`topics/${name}` encodes the names in a path.
export const path = (parts, ...names) => String.raw(parts, ...names.map(encodeURIComponent));
export const queryOf = (values) => Object.entries(values).filter(([, value]) => value !== undefined && value !== null && value !== '')
  .map(([name, value]) => path`${name}=${value}`).join('&');

async function request(method, where, { query = {}, body, signal, timeoutMs = REQUEST_MS, onCost, as = 'json', authorization }) {
  const search = queryOf(query), headers = { Accept: 'application/json, */*' }, limit = AbortSignal.timeout(timeoutMs);
  const sentToken = authorization ? null : token;
  if (authorization || sentToken) headers.Authorization = authorization ?? `Bearer ${sentToken}`;
  if (method !== 'GET') headers['X-TideMQ-Request'] = '1';
  if (body) headers['Content-Type'] = 'application/json';
  let response, content;
  try {
    response = await send(`api/v1/${where}${search && '?'}${search}`, {
      method, headers, body: JSON.stringify(body), signal: signal ? AbortSignal.any([signal, limit]) : limit,
    });
    content = response && await (response.ok ? response[as]() : response.json().catch(() => ({ error: `HTTP ${response.status}` })));
  } catch {
    throw new ApiError(0, t('This metadata node does not answer.'), method !== 'GET' && !authorization && t('The change may have been made. Check before you repeat it.'));
  }
  if (!response) throw new ApiError(401, t('Your login has ended, so nothing was done.'));
  onCost?.(Number(response.headers.get('X-TideMQ-Cost-Ms')) || 0);
  if (response.status === 401 && sentToken) {
    if (sentToken === token) { // otherwise the answer is older than the current login
      setToken(null);
      dispatchEvent(new Event('login-expired'));
    }
    throw new ApiError(401, t('The login had ended, so nothing was done. Try again.'));
  }
  if (!response.ok) throw new ApiError(response.status, String(content.error), content.hint, content);
  return { content, response };
}

export const get = async (where, query, options) => (await request('GET', where, { query, ...options })).content;

// The values are the flags of the command. They go into the body, except for a DELETE.
export const change = async (method, where, values) => (await request(method, where, method === 'DELETE' ? { query: values } : { body: values })).content;

// For a part that a page can do without: gives { data } or { error }.
export const settled = (promise) => promise.then((data) => ({ data }), (error) => ({ error }));

// Gives the text of one of the console's own files.
export async function getFile(name) {
  const response = await send(name, { signal: AbortSignal.timeout(REQUEST_MS) }).catch(() => null);
  if (!response?.ok) throw new ApiError(0, t('This metadata node does not answer.'));
  return response.text();
}

export function save(name, content) {
  const link = document.createElement('a');
  link.download = name;
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), REQUEST_MS);
}

// A plain link would lack the login, so the page fetches the file and hands it to the browser.
export async function download(where, query) {
  const { content, response } = await request('GET', where, { query, as: 'blob' });
  save(/filename="([^"]+)"/.exec(response.headers.get('Content-Disposition'))?.[1] ?? 'download', content);
}
