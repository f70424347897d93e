// The address is the state of the view: #/INSTANCE/PAGE[/NAME][?PARAMETERS]. So every view can be shared.
import { path, queryOf } from './api.js';

// What the pages know. console.js fills in the session and the state of the cluster.
export const view = {
  instance: '', page: '', name: '', params: {},
  memory: {}, // what a page collects while it is open, such as samples
  session: null, cluster: null, health: null, instances: null,
  error: null, // why the page's last load failed
};

function decoded(text = '') {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

const firstPage = () => (view.session && !view.session.isOperator ? 'start' : 'overview');

export function readAddress() {
  const [, route, search] = /^#?([^?]*)\??(.*)$/s.exec(location.hash);
  // #INSTANCE is the address that the capacity page had while it was the only one.
  const [instance, page, name] = route === '' || route.startsWith('/') ? route.slice(1).split('/') : [route, 'capacity'];
  Object.assign(view, { instance: decoded(instance), page: page || firstPage(), name: decoded(name), params: Object.fromEntries(new URLSearchParams(search)) });
}

export function address(page, name = '', params = {}, instance = view.instance) {
  const search = queryOf(params);
  return `${path`#/${instance}/${page}`}${name && path`/${name}`}${search && '?'}${search}`;
}

// The path of the API for something in the instance that is shown.
export const inInstance = (parts, ...names) => path`instances/${view.instance}/` + path(parts, ...names);

export const redraw = () => dispatchEvent(new Event('redraw'));
export const reload = () => dispatchEvent(new Event('reload'));
export const reloadCluster = () => dispatchEvent(new Event('reload-cluster'));

export function go(to) {
  if (to === location.hash) reload();
  else location.hash = to;
}

// Changes the address without an entry in the history, so that Back leaves the page instead of undoing each keystroke.
export function setParams(params) {
  history.replaceState(null, '', address(view.page, view.name, { ...view.params, ...params }));
  dispatchEvent(new Event('hashchange'));
}
