// Starts the console, and keeps the page that the address names loaded.
//
// A page is a module in pages/ with these exports:
//   title()            its name
//   load(get)          asks the API, and gives the page's data
//   render(data)       describes its content
//   inputs             optional: the parameters of the address that load() depends on
//   waitMs(costMs)     optional: the time until the next load, or Infinity
//   needsNoInstance    optional: true if it loads without an instance
//   blank              optional: the data to render until the first load ends
import { explain, get, isBehindProxy, leaveProxy, logIn, logOut, settled } from './api.js';
import { dropUnusedCharts } from './charts.js';
import { closeForms, hideForms, showForms } from './dialog.js';
import { patch } from './dom.js';
import { frame, loginForm, proxyLogin } from './frame.js';
import * as audit from './pages/audit.js';
import * as bills from './pages/bills.js';
import * as capacity from './pages/capacity.js';
import * as deadLetterGroups from './pages/dead-letter-groups.js';
import * as deadLetters from './pages/dead-letters.js';
import * as group from './pages/group.js';
import * as groups from './pages/groups.js';
import * as instancePage from './pages/instance.js';
import * as instanceList from './pages/instances.js';
import * as message from './pages/message.js';
import * as messages from './pages/messages.js';
import * as nodes from './pages/nodes.js';
import * as overview from './pages/overview.js';
import * as start from './pages/start.js';
import * as tail from './pages/tail.js';
import * as topic from './pages/topic.js';
import * as topics from './pages/topics.js';
import * as transactions from './pages/transactions.js';
import * as users from './pages/users.js';
import { address, readAddress, view } from './router.js';
import { choices, t } from './texts.js';

// For each word of the address: its page, and the page for one name below it.
const PAGES = new Map(Object.entries({
  overview: [overview], topics: [topics, topic], groups: [groups, group], messages: [messages, message], tail: [tail], transactions: [transactions],
  'dead-letters': [deadLetterGroups, deadLetters], nodes: [nodes], users: [users], audit: [audit], capacity: [capacity], bills: [bills],
  start: [start], instance: [instancePage], instances: [instanceList],
}));

// A page waits 500 times the CPU time that its answers cost, so ten open consoles use 2 % of a core for them.
const REFRESH_MS = 5000, COST_FACTOR = 500, CLUSTER_REQUEST_MS = 5000;

let loginError = null; // a string while the login form is shown
let lastUser; // the open forms belong to this login
let clusterError = null;
let askedInstance, sessionInstance; // A person's role depends on the instance, so the session is asked for one.
let shown = {}; // { identity, page, data, loadedMs, dueMs, isLoading, aborter }
let clusterRound = 0, clusterTimer = 0, pageTimer = 0;

const instanceShown = () => view.instances?.find(({ instance }) => instance === view.instance);

function draw() {
  const { page, data, loadedMs, isLoading } = shown, root = document.documentElement;
  root.lang = choices.language;
  root.dataset.theme = choices.theme;
  document.title = [...(loginError === null && page ? [view.name || page.title(), view.instance] : []), 'TideMQ'].filter(Boolean).join(' · ');
  patch(document.getElementById('console'), loginError !== null ? (isBehindProxy() ? proxyLogin(loginError) : loginForm(loginError, submitLogin))
    : frame({ page, content: data !== undefined && page.render(data), instance: instanceShown(), clusterError, loadedMs, isLoading }));
  dropUnusedCharts();
}

async function loadPage() {
  const mine = shown;
  clearTimeout(pageTimer);
  mine.aborter?.abort();
  if (!mine.canLoad) return;
  const { signal } = mine.aborter = new AbortController();
  let costMs = 0;
  mine.isLoading = true;
  const { data, error } = await settled(mine.page.load((where, query, options) => get(where, query, { signal, onCost: (ms) => { costMs += ms; }, ...options })));
  if (signal.aborted) return;
  if (error && error.status === undefined) reportError(error);
  view.error = error ?? null;
  if (!error) Object.assign(mine, { data, loadedMs: Date.now() });
  else if (error.status === 403 || error.status === 404) mine.data = mine.page.blank; // old content would claim that it is still there
  const waitMs = mine.page.waitMs?.(costMs) ?? Math.max(REFRESH_MS, COST_FACTOR * costMs);
  Object.assign(mine, { isLoading: false, dueMs: performance.now() + (error ? Math.max(waitMs, 1000) : waitMs) });
  schedulePage();
  draw();
}

function schedulePage() {
  clearTimeout(pageTimer);
  if (!document.hidden && !shown.isLoading && shown.dueMs < Infinity) pageTimer = setTimeout(loadPage, shown.dueMs - performance.now());
}

// Follows the address. A change of only the filter, the order or the page of a list needs no request.
function route() {
  readAddress();
  if (view.instance === '' && view.instances?.length > 0) {
    view.instance = (view.instances.find(({ mode }) => mode !== 'unlimited') ?? view.instances[0]).instance;
    history.replaceState(null, '', address(view.page, view.name, view.params));
  }
  const page = PAGES.get(view.page)?.[view.name ? 1 : 0];
  const hasRole = !view.session?.isPerson || sessionInstance === view.instance;
  if (!hasRole && askedInstance !== view.instance) loadCluster();
  const canLoad = Boolean(page && view.session && hasRole && (instanceShown() || page.needsNoInstance));
  const place = JSON.stringify([view.instance, view.page, view.name]);
  const identity = JSON.stringify([place, canLoad, view.session?.user, instanceShown()?.created, page?.inputs?.map((name) => view.params[name])]);
  if (identity === shown.identity) return draw();
  const hasMoved = shown.page !== undefined && place !== shown.place;
  shown.aborter?.abort();
  // While only the inputs change, the form that holds them stays, and with it the focus.
  shown = { identity, place, page, canLoad, data: canLoad ? page.blank : undefined };
  Object.assign(view, { memory: {}, error: null });
  loadPage();
  draw();
  if (!hasMoved) return;
  closeForms();
  scrollTo(0, 0);
  document.getElementById('main')?.focus({ preventScroll: true });
}

// What the frame shows on every page. The metadata node answers these requests from its own memory.
async function loadCluster() {
  const mine = ++clusterRound, instance = askedInstance = view.instance;
  const ask = (where, query) => settled(get(where, query, { timeoutMs: CLUSTER_REQUEST_MS }));
  clearTimeout(clusterTimer);
  const [session, cluster, instances] = await Promise.all([ask('session', { instance }), ask('cluster'), ask('instances')]);
  if (mine !== clusterRound) return;
  clusterError = session.error ?? instances.error ?? cluster.error ?? null;
  if (isBehindProxy() && [401, 403].includes(session.error?.status)) return askForLogin(explain(session.error));
  if (clusterError?.status === 401) return askForLogin(loginError ?? '');
  loginError = null;
  if (clusterError) {
    view.health = null; // old findings may be over, and there may be new ones
  } else {
    Object.assign(view, { session: session.data, cluster: cluster.data, instances: instances.data });
    sessionInstance = instance;
    if (view.session.user === lastUser) showForms();
    else closeForms();
    lastUser = view.session.user;
  }
  route();
  // The health check waits for nodes that hang, and the page must not wait with it.
  const health = clusterError ? null : await ask('health', { instance });
  if (mine !== clusterRound) return;
  // The overview shows the findings in place of the frame, so it must not wait for its own turn when they change.
  const summary = JSON.stringify([health?.data?.status, health?.data?.findings.length]);
  if (shown.page === overview && (shown.healthSummary ?? summary) !== summary) loadPage();
  shown.healthSummary = summary;
  view.health = health;
  if (!document.hidden) clusterTimer = setTimeout(loadCluster, shown.page === capacity ? capacity.CLUSTER_MS : REFRESH_MS);
  draw();
}

// A form that is half filled in comes back if the same user logs in again.
function askForLogin(why) {
  clusterRound++;
  clearTimeout(clusterTimer);
  loginError = why;
  hideForms();
  Object.assign(view, { session: null, cluster: null, health: null, instances: null });
  route();
}

async function submitLogin(key, secret) {
  const { error } = await settled(logIn(key, secret));
  if (error) askForLogin(explain(error));
  else loadCluster();
}

// The reload drops everything that the page has read.
async function endLogin() {
  if (view.session?.isPerson) return leaveProxy();
  const { error } = await settled(logOut());
  if (!error) return location.reload();
  closeForms();
  askForLogin(`${t('This browser has forgotten the login, but the cluster could not end it.')} ${explain(error)}`);
}

addEventListener('log-out', endLogin);
addEventListener('login-expired', () => askForLogin(t('Your login has expired, or its secret key has changed. Log in again.')));
addEventListener('login-changed', loadCluster);
addEventListener('reload-cluster', loadCluster);
addEventListener('hashchange', route);
addEventListener('redraw', draw);
addEventListener('reload', () => {
  loadPage();
  draw();
});
for (const query of ['(prefers-color-scheme: dark)', '(max-width: 620px)']) matchMedia(query).addEventListener('change', draw);
document.addEventListener('visibilitychange', () => {
  clearTimeout(clusterTimer);
  schedulePage();
  if (document.hidden || loginError !== null) return;
  view.health = null; // a hidden page asks nothing, so what it knows is old
  draw();
  loadCluster();
});
route();
loadCluster();
