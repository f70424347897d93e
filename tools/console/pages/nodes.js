// The nodes of every role, and the repair that runs between them.
import { h } from '../dom.js';
import { DASH, count, duration, size } from '../format.js';
import { badge, card, heading, tile, tiles } from '../parts.js';
import { view } from '../router.js';
import { table } from '../table.js';
import { t, wordOf } from '../texts.js';

export const ROLES = ['meta', 'storage', 'compute'];

export const needsNoInstance = true;
export const title = () => t('Nodes');

// The API says how many segments still need repair. The progress is measured against the most that this page has seen.
export async function load(get) {
  const { memory } = view, status = await get('nodes');
  memory.mostRepairing = status.repairing === 0 ? 0 : Math.max(memory.mostRepairing ?? 0, status.repairing);
  return { ...status, bucket: status.bucket && await get('bucket') };
}

export const stateWord = (state) => wordOf({ serving: t('serving'), joining: t('joining'), draining: t('draining'), stopped: t('stopped'), lost: t('lost') }, state);

// Gives a node's class, and the word for its condition. The API has the words of `cluster status`, where a drained node is "lost" and a
// nearly full storage node is "draining".
export function conditionOf({ name, role, state, forwarding, mark }) {
  const has = (...ids) => view.health?.data?.findings.some(({ id, subject }) => subject === name && ids.includes(id));
  if (has('meta.voter_lost')) return ['lost', t('lost')];
  if (state === 'lost') return role === 'compute' && mark === 'drain' ? ['gone', t('drained')] : ['lost', t('lost')];
  if (!view.cluster.leader) return ['unknown', has('node.unchecked') ? t('not checked') : ''];
  if (has('storage.full', 'storage.failed', 'storage.disk_hung', 'meta.disk_full', 'meta.disk_hung')) return ['lost', t('disk trouble')];
  if (forwarding) return ['', t('forwarding')];
  if (mark) return ['', mark === 'drain' ? t('draining') : t('cordoned')];
  if (role === 'storage' && state === 'draining') return ['', t('nearly full or slow')];
  return state === 'serving' ? ['serving', ''] : ['', stateWord(state)];
}

export const isReplaced = (node, nodes) => node.state === 'lost' && nodes.some(({ name, state }) => name === node.name && state !== 'lost');

function described(node, leader) {
  const { mark } = view.cluster.nodes?.findLast(({ name, state }) => name === node.name && state === node.state) ?? {};
  const [kind, word] = node.raft?.reachable === false ? ['lost', t('unreachable')] : conditionOf({ ...node, mark });
  return { ...node, kind, condition: word || (kind === 'serving' ? t('serving') : DASH), isLeader: node.name === leader,
    fill: node.usedBytes + node.freeBytes > 0 ? node.usedBytes / (node.usedBytes + node.freeBytes) : null };
}

function disk({ fill, usedBytes, freeBytes }) {
  return fill === null ? DASH : [h('meter', { min: 0, max: 1, high: 0.85, value: fill, 'aria-label': t('Disk') }),
    t('{used} used, {free} free', { used: size(usedBytes), free: size(freeBytes) })];
}

function repairTile({ repairing, storageBytesMoved }) {
  const most = view.memory.mostRepairing;
  return tile('repair', t('Segments to repair'), count(repairing), [repairing > 0 && h('progress', { max: most, value: most - repairing, 'aria-label': t('Repair') }),
    t('{size} copied so far', { size: size(storageBytesMoved) })], repairing > 0);
}

function bucketRemark({ state, droppedBytes, waitingBytes, failingNodes, diskLeftSeconds, damaged }) {
  if (diskLeftSeconds) return t('The bucket fails. The disks will last {time}.', { time: duration(diskLeftSeconds * 1000) });
  if (failingNodes > 0) return t('The bucket fails.');
  if (damaged.length > 0) return t('Damaged segments: {n}', { n: count(damaged.length) });
  if (state !== 'attached') return t('The bucket is being detached.');
  return t('{dropped} only there, {waiting} to upload', { dropped: size(droppedBytes), waiting: size(waitingBytes) });
}

const bucketTile = (bucket) => tile('bucket', t('In the bucket'), size(bucket.uploadedBytes), bucketRemark(bucket), bucket.failingNodes > 0 || bucket.damaged.length > 0);

export function render(status) {
  const nodes = status.nodes.filter((node) => node.state !== 'removed' && !isReplaced(node, status.nodes)).map((node) => described(node, status.leader));
  const roles = { meta: t('Metadata'), storage: t('Storage'), compute: t('Compute') };
  const roleTile = (role) => {
    const all = nodes.filter((node) => node.role === role && node.state !== 'stopped' && node.kind !== 'gone');
    return tile(role, roles[role], `${all.filter(({ kind }) => kind === 'serving').length} / ${all.length}`, t('nodes serve'), all.some(({ kind }) => kind === 'lost'));
  };
  return [heading(title()), tiles(ROLES.map(roleTile), tile('moving', t('Shards that move'), count(status.moving), t('not yet with their intended owner')), repairTile(status),
    status.bucket && bucketTile(status.bucket)),
    card('all', null, null, table({
      id: 'node-list', isWide: true, rows: nodes.sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role) || a.name.localeCompare(b.name, 'en', { numeric: true })), key: ({ id, name }) => `${name} ${id}`,
      columns: [{ name: 'name', title: t('Node'), kind: 'time', cell: ({ name, isLeader, address }) => [h('b', null, name), ' ', isLeader && badge(t('leader'), 'info'), h('div.quiet', null, address)] },
        { name: 'role', title: t('Role'), kind: 'time', value: ({ role }) => wordOf(roles, role) },
        { name: 'condition', title: t('State'), cell: ({ kind, condition }) => badge(condition, { serving: 'good', lost: 'critical', '': 'warning' }[kind]) },
        { name: 'zone', title: t('Zone'), kind: 'time' }, { name: 'version', title: t('Version'), kind: 'time' },
        { name: 'shards', title: t('Shards'), isNumber: true, value: ({ role, shards }) => (role === 'compute' ? shards : null) },
        { name: 'segments', title: t('Segments'), isNumber: true }, { name: 'incoming', title: t('Incoming copies'), isNumber: true },
        { name: 'fill', title: t('Disk'), isNumber: true, cell: disk }],
    }))];
}
