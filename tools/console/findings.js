// Health findings: each names its subjects, and the findings of one kind form one entry that can be expanded.
import { h } from './dom.js';
import { count } from './format.js';
import { badge, command, severityWord } from './parts.js';
import { address, view } from './router.js';
import { t, wordOf } from './texts.js';

const SUBJECTS_SHOWN = 6;

// A shard has no page, so its link leads to its instance. A group's retry and dead-letter topics have none either.
function addressOf({ kind, name, instance }) {
  if (kind === 'node') return view.session?.isOperator && address('nodes', '', { q: name });
  if (kind === 'instance' || kind === 'shard') return address('overview', '', {}, instance);
  if (kind === 'topic') return !name.startsWith('%') && address('topics', name, {}, instance);
  return kind === 'group' && address('groups', name, {}, instance);
}

function subject(one) {
  const href = addressOf(one), kinds = {
    cluster: t('Cluster'), metadata: t('Metadata service'), zone: t('Zone'), node: t('Node'), instance: t('Instance'), shard: t('Shard'), topic: t('Topic'), group: t('Group'),
  };
  return h('span.subject', null, wordOf(kinds, one.kind), one.name && [' ', href ? h('a', { href }, one.name) : one.name]);
}

function subjects(findings, limit = Infinity) {
  const all = [...new Map(findings.flatMap(({ about = [] }) => about).map((one) => [`${one.kind} ${one.instance} ${one.name}`, one])).values()];
  return h('span.subjects', null, all.slice(0, limit).map((one, index) => [index > 0 && ' · ', subject(one)]),
    all.length > limit && ` · ${t('{n} more', { n: count(all.length - limit) })}`);
}

// Gives the findings of each kind, in the order of their first ones.
export function byKind(findings) {
  const kinds = new Map();
  for (const one of findings) kinds.set(one.id, [...(kinds.get(one.id) ?? []), one]);
  return [...kinds.values()];
}

const entry = (kind, describe) => (kind.length === 1 ? describe(kind[0]) : h('details.kind', null,
  h('summary', null, h('b', null, kind[0].title ?? kind[0].id), ' ', badge(count(kind.length)), ' ', subjects(kind, SUBJECTS_SHOWN), h('span.example', null, `${kind[0].problem} …`)),
  kind.map(describe)));

const brief = (one) => h('div.finding', null, one.problem, ' ', subjects([one]));

const withRemedy = (one) => h('div.finding', null, h('div', null, subjects([one])), h('b', null, one.problem), one.advice && h('p', null, one.advice),
  one.command && h('p', null, command(one.command), one.host && h('span.quiet', null, ` ${t('on the host {host}', { host: one.host })}`)),
  one.see && h('p.quiet', null, one.see));

// The short list above every page.
export const findingList = (findings) => h('ul.findings', null, byKind(findings).map((kind) =>
  h('li', { key: kind[0].id, class: kind[0].severity }, h('b', null, severityWord(kind[0].severity)), entry(kind, brief))));

export const remedyList = (findings) => h('ul.remedies', null, byKind(findings).map((kind) =>
  h('li', { key: kind[0].id }, badge(severityWord(kind[0].severity), kind[0].severity), entry(kind, withRemedy))));
