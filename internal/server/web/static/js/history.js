// Who did what, the newest first.

import { h, memo } from './dom.js';
import { count, groupBy, number } from './format.js';
import { href, remember } from './location.js';
import { fewRoutine, get, Query } from './request.js';
import { isTenant, store } from './store.js';
import { answer, bind, button, linkTo, nameOf, searchField, withHostNames } from './widgets.js';

const day = new Intl.DateTimeFormat('en-GB', { dateStyle: 'full' });
const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const maxEvents = 10_000;

/** Returns the message with hosts by name and revisions as links. @param {wire.HistoryEvent} event */
export function eventText({ kind, message }) {
  const revision = kind === 'revision' && /^revision (\d+)(.*)/s.exec(message);
  if (revision) return [h('a', { href: href('history', revision[1]) }, `revision ${revision[1]}`), revision[2]];
  if (kind !== 'operation') return message;
  return withHostNames(message).replace(' -> ', ' → ');
}

/** @param {wire.HistoryEvent} event */
const eventLine = (event) => h('li', { key: event.seq },
  h('time', { datetime: event.at, title: event.at }, clock.format(new Date(event.at))),
  h('span.soft', event.kind),
  h('p', event.address && [h('b', linkTo(event.address)), ' '], eventText(event)),
  h('small', { title: event.from && `from ${event.from}` }, event.by));

/** @param {wire.HistoryEvent[]} events */
const days = (events) => [...groupBy(events.toReversed(), (event) => day.format(new Date(event.at)))]
  .map(([date, own]) => h('section.day', { key: date }, h('h2', date), h('ul', own.map(eventLine))));

/** Events have addresses, and are shown with names. So a guest's name is searched as its address. @param {string} q */
const withAddresses = (q) => q.replace(/\S+/g, (word) => {
  const named = [...store.instances.keys()].filter((address) => nameOf(address) === word);
  return named.length === 1 && !named[0].includes(word) ? named[0] : word;
});

/** @param {Record<string, string>} parameters @returns {import('./app.js').View} */
export function historyView({ q = '', address }) {
  let limit = 200;
  let newest = store.summary.last_event;
  let showsRoutine = false;
  /** @type {Query<wire.History>} */
  const query = new Query(() => get('history', { q: withAddresses(q), address, limit, before: newest + 1 },
    showsRoutine ? undefined : fewRoutine));
  const cachedDays = memo(days);
  const search = (/** @type {string} */ text) => {
    q = text;
    remember({ q });
  };
  const title = address ? `History of ${nameOf(address)}` : 'History';
  const render = () => {
    // New events would push away the lines that are being read, so they wait until the reader is at the top.
    if (scrollY < 40) newest = store.summary.last_event;
    const held = store.summary.last_event - newest;
    return h('div.column',
      h('div.title', h('h1', title), h('span.push'),
        searchField('Search the history', { ...bind(q, search), placeholder: 'Who, what, guest' })),
      // The numbers of events count those of other stacks too.
      held > 0 && !q && !address &&
        button(isTenant() ? 'New events' : `${number(held)} new`, () => scrollTo(0, 0), { class: 'go news' }),
      answer(query.follow(q, limit, newest, showsRoutine), ({ events, more, omitted = 0 }) => [
        omitted > 0 && h('p.none', `Left out: ${count(omitted, 'routine event')}, such as backups. `,
          button('Show every event', () => (showsRoutine = true))),
        cachedDays(events),
        !events.length && h('p.none', q || address ? 'Nothing matches.' : 'Nothing has happened yet.'),
        more && h('p.none', button('Show older events', () => (limit = Math.min(limit * 2, maxEvents)))),
      ]));
  };
  return { title, section: 'History', render };
}
