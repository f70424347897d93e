// The capacity and the settings of one instance, and what can be done with it.
import { change, path } from '../api.js';
import { ask, changedOf } from '../dialog.js';
import { h } from '../dom.js';
import { count, duration, durationFlag, size, sizeFlag, time } from '../format.js';
import { button, card, facts, heading, link, refusalOf, tabs } from '../parts.js';
import { countedDeletion, shrinkingOf } from '../removal.js';
import { address, go, reloadCluster, view } from '../router.js';
import { t, wordOf } from '../texts.js';

export const title = () => t('Instance');
export const load = (get) => get(path`instances/${view.instance}`);
export const instanceTabs = (actions) => [heading(t('Instances'), { actions }),
  view.instance && tabs(['instance', t('This instance')], ['instances', t('All instances')])];

export const stateWord = ({ state }) => wordOf({ asleep: t('asleep'), awake: t('awake') }, state);
const isAdministrator = () => view.session.role === 'administrator';

export function administratorRefusal() {
  if (isAdministrator() || !view.session.mayChange) return refusalOf();
  return view.session.role === 'operator' ? t('Only an administrator may do this. Log in with a key from "tidectl api-key create".')
    : t('Only an administrator of the cluster may do this.');
}

const ownerRefusal = () => (view.session.role === 'owner' || isAdministrator() ? refusalOf()
  : refusalOf() ?? t('Only an owner of the instance or an administrator may do this.'));

const modes = () => ({ unlimited: t('unlimited: no quota'), cumulative: t('cumulative: pay for the use'), reserved: t('reserved: grows above a reservation'),
  dedicated: t('dedicated: nodes of its own') });
const policies = () => ({ instant: t('instant: within seconds'), standard: t('standard: within minutes') });
const routes = () => ({ direct: t('to each compute node'), 'access-point': t('only to their endpoint') });
const hasQuota = ({ mode }) => mode !== 'unlimited';
const hasReservation = ({ mode }) => ['reserved', 'dedicated'].includes(mode);

const ratioField = (instance) => ({ name: 'ratio', label: t('Share for sends'), type: 'number', min: 0.05, max: 0.95, step: 0.001, value: instance?.ratio, placeholder: '0.5',
  help: t('The rest of the threshold is for receives.') });

// These describe a new instance, or one that exists.
export const capacityFields = (instance) => [
  { name: 'mode', label: t('Mode'), options: Object.entries(modes()), value: instance?.mode },
  { name: 'reserved', label: t('Reserved TPS'), type: 'number', min: 1, required: true, value: instance?.reserved || undefined, when: hasReservation,
    help: t('The reservation is billed also while it is not used.') },
  { name: 'maxTps', label: t('Highest threshold'), type: 'number', min: 0, value: instance?.maxTps, placeholder: '0', when: hasQuota, help: t('In TPS. 0 means the maximum of the mode.') },
  { name: 'policy', label: t('Scaling'), options: [!instance && ['', t('default')], ...Object.entries(policies())].filter(Boolean), value: instance?.policy, when: hasQuota },
  { ...ratioField(instance), when: hasQuota },
];

export const retentionField = (instance) => ({ name: 'retention', label: t('Retention'), value: instance && durationFlag(instance.retentionMs), placeholder: t('default'),
  help: t('Older messages are removed. Write 72h or 30d; m means minutes.') });

const switchField = (instance, name, label, help) => ({ name, label, help, type: 'checkbox', value: Boolean(instance[name]) });

// These are the OWNER_SETTINGS of tools/api/api_route_table.c.
const ownerFields = (instance) => [
  retentionField(instance), { name: 'maxDelay', label: t('Longest delay'), value: durationFlag(instance.maxDelayMs) },
  hasQuota(instance) && !isAdministrator() && ratioField(instance),
  { name: 'brokerName', label: t('Broker name'), value: instance.brokerName, help: t('Classic clients see this name.') },
  { name: 'delayLevels', label: t('Delay levels'), value: instance.delayLevels },
  { name: 'maxPullMessages', label: t('Messages in a classic pull'), type: 'number', min: 1, value: instance.maxPullMessages },
  switchField(instance, 'autoCreateTopics', t('Classic sends create topics')),
  switchField(instance, 'spareBroker', t('Spare broker'), t('Classic producers can retry there. A change doubles or halves their list of queues.')),
  switchField(instance, 'autoQueues', t('Queues grow under load')),
].filter(Boolean);

const administratorFields = (instance) => [
  switchField(instance, 'openRoutes', t('Classic route queries need no credentials')),
  { name: 'maxStorage', label: t('Storage limit'), value: sizeFlag(instance.maxStorageBytes ?? 0), help: t('Above it, sends are refused. Write a size such as 500GiB. 0 means the default.') },
  { name: 'shards', label: t('Shards'), type: 'number', min: instance.shards, value: instance.shards, help: t('The number of shards can only grow.') },
  { name: 'route', label: t('Clients connect'), options: Object.entries(routes()), value: instance.route },
];

function edit({ instance: name, maxTps }, caption, fields) {
  const where = path`instances/${name}`;
  ask({
    title: caption, action: t('Save'), fields, confirm: name,
    async warn(values) {
      const changed = changedOf(values, fields), shrinking = await shrinkingOf(where, changed);
      return (shrinking || changed.autoQueues) && [shrinking,
        changed.autoQueues && h('p', null, t('If a classic producer chooses its queue by a key, more queues can change the order of its messages.'))];
    },
    async run({ confirm, ...values }) {
      const changed = changedOf(values, fields);
      if (Object.keys(changed).length === 0) return t('Nothing was changed.');
      if (changed.mode) changed.reserved = values.reserved;
      if (changed.mode === 'unlimited' && maxTps > 0) changed.maxTps = 0; // the form hides this field, and that mode refuses a bound
      await change('PATCH', where, { ...changed, confirm });
      reloadCluster();
      return t('The change is saved.');
    },
  });
}

export const capacityButton = (instance) => button(t('Change capacity'),
  () => edit(instance, t('Change the capacity of {name}', { name: instance.instance }), capacityFields(instance)), { refusal: administratorRefusal() });

const settingsButton = (instance) => button(t('Change settings'), () => edit(instance, t('Change {name}', { name: instance.instance }),
  [...ownerFields(instance), ...(isAdministrator() ? administratorFields(instance) : [])]), { refusal: ownerRefusal() });

const remove = ({ instance: name }) => ask({
  title: t('Delete {name}', { name }), action: t('Delete'), confirm: name, ...countedDeletion(path`instances/${name}`),
  intro: t('This deletes the instance with all of its users, topics, groups and messages. You cannot undo it.'),
  async run(values) {
    await change('DELETE', path`instances/${name}`, values);
    view.instances = view.instances.filter(({ instance }) => instance !== name);
    go(address('instances', '', {}, ''));
    return t('{name} is deleted.', { name });
  },
});

const yesNo = (value) => (value ? t('yes') : t('no'));

const capacityCard = (instance) => card('capacity-card', t('Capacity'), { actions: capacityButton(instance) }, facts(
  [t('Mode'), wordOf(modes(), instance.mode)], hasReservation(instance) && [t('Reserved TPS'), count(instance.reserved)],
  instance.maxTps > 0 && [t('Highest threshold'), `${count(instance.maxTps)} TPS`], hasQuota(instance) && [t('Scaling'), wordOf(policies(), instance.policy)],
  hasQuota(instance) && [t('Share for sends'), instance.ratio], [t('Traffic'), link('capacity', '', t('Capacity and bill'))],
  [t('Stored'), size(instance.storedBytes)], [t('Storage limit'), (instance.storageLimitBytes ?? instance.maxStorageBytes) ? size(instance.storageLimitBytes ?? instance.maxStorageBytes) : t('default')],
  [t('Shards'), count(instance.shards)], [t('Replicas'), count(instance.replicas)], [t('State'), stateWord(instance)], [t('Created'), time(instance.created)]));

const settingsCard = (instance) => card('settings', t('Settings'), { actions: settingsButton(instance) }, facts(
  [t('Retention'), duration(instance.retentionMs)], [t('Longest delay'), duration(instance.maxDelayMs)], [t('Clients connect'), wordOf(routes(), instance.route)],
  [t('Broker name'), instance.brokerName], [t('Delay levels'), instance.delayLevels.replaceAll(',', ', ')], [t('Messages in a classic pull'), count(instance.maxPullMessages)],
  [t('Classic sends create topics'), yesNo(instance.autoCreateTopics)], [t('Spare broker'), instance.spareBroker === null ? t('default') : yesNo(instance.spareBroker)],
  [t('Queues grow under load'), yesNo(instance.autoQueues)], [t('Classic route queries need no credentials'), yesNo(instance.openRoutes)]));

export const render = (instance) => [
  instanceTabs(button(t('Delete {name}', { name: instance.instance }), () => remove(instance), { kind: 'bad', refusal: administratorRefusal() })),
  instance.storageFull && h('p.notice', null, t('The instance has reached its storage limit, so its sends are refused.')),
  h('div.halves.even', null, capacityCard(instance), settingsCard(instance)),
];
