// Lists that begin with the newest entries and continue with older ones. The address holds the cursor as `before`.
import { h } from './dom.js';
import { count, exactTime } from './format.js';
import { address, view } from './router.js';
import { t } from './texts.js';

const CONFLICT = 409;

// Until an upgrade is finalized, the nodes can only list the oldest first. `fallback` has further parameters for that request.
export async function getNewest(get, where, query, fallback = {}) {
  const { before } = view.params;
  try {
    return await get(where, { ...query, newest: true, before });
  } catch (error) {
    if (error.status !== CONFLICT || before) throw error;
    const answer = await get(where, { ...query, ...fallback });
    return { ...answer, messages: answer.messages.reverse(), isOldest: true };
  }
}

const linkTo = (id, before, text) => h(`a#${id}`, { href: address(view.page, view.name, { ...view.params, before, page: '' }) }, text);

function extentOf({ messages, more, searchedTo, isOldest }) {
  const n = count(messages.length);
  if (isOldest) return t('These are the oldest {n}. The newest can be listed after the upgrade of the cluster is finalized.', { n });
  if (searchedTo) return t('The search has looked back to {time}. Older messages were not searched yet.', { time: exactTime(searchedTo) });
  if (!more) return t('There are no older ones.');
  return view.params.before ? t('These are {n} older ones, and there are more.', { n }) : t('These are the newest {n}.', { n });
}

// Says that a list is cut, and offers the way to its other parts.
export function olderNote(answer) {
  const { more, older, searchedTo } = answer, { before } = view.params;
  return Boolean(more || before) && h('p#extent.quiet.note', null, extentOf(answer),
    older && [' ', linkTo('older', older, searchedTo ? t('Search further.') : t('Show older ones.'))],
    before && [' ', linkTo('newest', '', t('Back to the newest.'))]);
}
