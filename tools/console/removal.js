// What a change would take from the stored messages, as the dry run of that change tells it.
import { change } from './api.js';
import { h } from './dom.js';
import { count, spelledDuration } from './format.js';
import { t } from './texts.js';

function amountOf({ removes, removesComplete }) {
  if (removesComplete) return count(removes);
  return removes > 0 ? t('at least {n}', { n: count(removes) }) : t('an unknown number');
}

export const removedLine = (answer) => h('p', null, h('b', null, t('Messages that this removes permanently: {n}.', { n: amountOf(answer) })));

// The options of ask() that count what a deletion removes, as soon as the dialog opens.
export const countedDeletion = (where) => ({ startsWithPreview: true, preview: async () => removedLine(await change('DELETE', where, { dryRun: true })) });

// Gives nothing if these settings remove no messages. The time is spelled out, because 1m is easily taken for a month.
export async function shrinkingOf(where, changed) {
  if (!changed.retention && !changed.liteTtl) return null;
  const answer = await change('PATCH', where, { ...changed, dryRun: true });
  return answer.removes !== undefined && [
    changed.retention && h('p', null, t('Messages will be kept for only {time}.', { time: spelledDuration(changed.retention) })),
    changed.liteTtl && h('p', null, t('Lite topics will expire after {time}.', { time: spelledDuration(changed.liteTtl) })),
    removedLine(answer), h('p', null, t('That is the number for now. More are removed as they reach this age.'))];
}
