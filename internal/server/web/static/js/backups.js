// Backups: in sum for each guest, and one by one with the newest first.

import { advisor } from './advice.js';
import { h, memo } from './dom.js';
import { command, count, dotted, fineBytes, number, prefixOf, short } from './format.js';
import { fetchedList, timeOrder } from './list.js';
import { href } from './location.js';
import { inFolder } from './place.js';
import { store } from './store.js';
import { ago, button, cutStart, hrefOf, linkTo, nameOf, until, withHostNames } from './widgets.js';

/** @param {wire.Backup} backup */
const storedBytes = ({ disks }) => disks.reduce((sum, disk) => sum + disk.stored_bytes, 0);

/** @param {wire.Backup} backup */
const kindOf = ({ parent }) => (parent ? 'incremental' : 'full');

/** How many backups a guest's page fetches until all are asked for. */
const firstBackups = 5;

/**
 * Returns the function that draws a guest's backups, and one for the hints with which to fetch the guest.
 * @param {(backup: wire.Backup) => import('./dom.js').Child} restoreButton
 */
export function backupList(restoreButton) {
  let wantsAll = false;
  /** @param {wire.Backup} b @param {wire.InstanceDetail} guest */
  const line = (b, { uuid, host }) => h('li', { key: b.id },
    h('div',
      h('p', h('b', ago(b.at)), ' · ', dotted(kindOf(b), fineBytes(storedBytes(b)), b.how)),
      h('small', dotted(b.id, withHostNames(b.where), b.why_full && `full copy: ${b.why_full}`)),
      b.uuid !== uuid && h('p.warn', 'It is of another guest that had this address.'),
      b.flaw && h('p.bad', `It can’t be restored: ${b.flaw}`)),
    host && !b.flaw && restoreButton(b));
  /** @param {wire.InstanceDetail} guest */
  const draw = (guest) => {
    const { backups = [], backups_omitted: omitted = 0, snapshots } = guest;
    return h('section',
      h('h2', 'Backups'),
      backups.length === 0 && h('p.none',
        snapshots.some((s) => s.backup) ? 'Its schedule takes only snapshots so far.' : 'It has no backup.'),
      backups.length > 0 && h('ul.backups', backups.toReversed().map((b) => line(b, guest)),
        omitted > 0 &&
          h('li.more', button(`Show ${number(omitted)} more`, () => (wantsAll = true), { class: 'quiet' }))));
  };
  return { draw, hints: () => (wantsAll ? undefined : { 'Novaplan-Backups': `newest=${firstBackups}` }) };
}

/** @param {string} subject @param {string} address @param {string} id @returns {import('./advice.js').Advice} */
const restoreAdvice = (subject, address, id) => ({
  subject: `Restore ${subject}`, command: command('restore', address, '-backup', id),
  remark: 'It shows its plan and asks first. What is gone is declared again, and present disks go to the trash.',
});

/** @param {string} [where] */
const placeOf = (where) => cutStart(withHostNames(where));

/** @param {wire.BackupSet} set */
const setName = ({ address, name }) => (name ? prefixOf(address) + name : short(address));

/** Scheduled snapshots are listed with their instance. @param {wire.BackupSet} set */
const setHref = ({ address, backups }) => (backups ? href('backups', address) : hrefOf(address));

/** @param {wire.BackupSet} set */
function keptCell(set) {
  const kept = dotted(set.backups && count(set.backups, 'backup'), set.snapshots && count(set.snapshots, 'snapshot'));
  return [
    Boolean(set.flawed) && h('span.bad', `${set.flawed} damaged of `),
    kept ? h(setHref(set) ? 'a.link' : 'span', { href: setHref(set) }, kept) : h('span.warn', 'none'),
  ];
}

/** @param {wire.BackupSet} set */
function nextCell({ gone, overdue, due }) {
  if (overdue) return h('span.warn', 'overdue');
  return due ? until(due) : h('span.soft', gone ? 'it is gone' : 'no schedule');
}

/** @param {wire.BackupSet} set */
const lacksBackup = ({ gone, newest }) => !gone && !newest;

/** @param {wire.BackupSet} set */
const lacksSchedule = ({ gone, due, overdue }) => !gone && !due && !overdue;

/**
 * Adds the guests that the server leaves out, because they have neither a backup nor a schedule.
 * @param {{sets: wire.BackupSet[]}} found @param {typeof store.instances} instances @returns {wire.BackupSet[]}
 */
function withAllGuests({ sets }, instances) {
  const listed = new Set(sets.map(({ address }) => address));
  const others = [...instances.values()]
    .filter(({ address, host, state }) => !listed.has(address) && (host || state === 'shelved')); // These have disks.
  return [...sets, ...others.map(({ address, name }) => ({ address, name, backups: 0, stored_bytes: 0 }))];
}

/** Counts the guests that aren't protected, and links to them. @param {wire.BackupSet[]} sets */
function gaps(sets) {
  const guests = sets.filter(({ address }) => store.instances.has(address));
  /** @param {(set: wire.BackupSet) => boolean} lacks @param {string} what @param {string} word of the search */
  const link = (lacks, what, word) => {
    const n = guests.filter(lacks).length;
    return n > 0 && h('a.link', { href: href('backups', '', { q: `is:guest is:${word}` }) },
      `${count(n, 'guest has', 'guests have')} no ${what}`);
  };
  return [link(lacksBackup, 'backup', 'none'), link(lacksSchedule, 'schedule', 'unscheduled')];
}

export function backupSetsView() {
  const advice = advisor();
  /** @type {import('./table.js').Layout<wire.BackupSet>} */
  const layout = {
    name: 'backups', hint: 'Name, place, is:none, is:overdue', href: setHref,
    fields: (s) => ({
      name: setName(s), address: s.address, where: withHostNames(s.where),
      is: dotted(s.overdue && 'overdue', s.flawed && 'damaged', s.gone && 'gone', lacksBackup(s) && 'none',
        lacksSchedule(s) && 'unscheduled', store.instances.has(s.address) && 'guest'),
    }),
    columns: [
      {
        id: 'name', head: 'Guest or volume', weight: 5, order: setName,
        cell: (s) => h(hrefOf(s.address) ? 'a' : 'span', { href: hrefOf(s.address) }, cutStart(setName(s), s.address)),
      },
      { id: 'kept', head: 'Kept', descends: true, cell: keptCell, order: (s) => s.backups + (s.snapshots ?? 0) },
      {
        id: 'newest', head: 'Newest', weight: 2, cell: (s) => (s.newest ? ago(s.newest) : '–'),
        order: (s) => timeOrder(s.newest),
      },
      { id: 'next', head: 'Next', weight: 2, cell: nextCell, order: (s) => timeOrder(s.due) || Number.MAX_VALUE },
      {
        id: 'stored', head: 'Stored', weight: 2, class: 'num roomy', descends: true, order: (s) => s.stored_bytes,
        cell: (s) => (s.backups ? fineBytes(s.stored_bytes) : '–'),
      },
      {
        id: 'where', head: 'Where', weight: 4, class: 'soft wide', cell: (s) => placeOf(s.where),
        order: (s) => s.where ?? '',
      },
      {
        id: 'back', head: 'To restore the newest', weight: 8, class: 'roomy',
        cell: (s) => s.backup && advice.cell(restoreAdvice(setName(s), s.address, s.backup)),
      },
    ],
  };
  return fetchedList(
    {
      title: 'Backups', path: 'backup-sets', layout, filters: memo(gaps), empty: 'No guests, and no backups.',
      below: () => [
        h('p.none', 'A backup block in the files schedules backups.',
          inFolder && !store.summary.folder && ' Without a server or a watch, each apply makes those that are due.'),
        advice.panel(),
      ],
    },
    withAllGuests);
}

/** @param {string} address of an instance or a volume, which may be gone */
export function backupsView(address) {
  const advice = advisor();
  /** @param {wire.Backup} b */
  const backCell = (b) => advice.cell(b.flaw ? { subject: b.id, remark: `It can’t be restored: ${b.flaw}` } :
    restoreAdvice(b.id, address, b.id));
  /** @type {import('./table.js').Layout<wire.Backup & {address: string}>} */
  const layout = {
    name: 'backups', hint: 'ID, place, kind',
    fields: (b) => ({ id: b.id, where: withHostNames(b.where), kind: kindOf(b), how: b.how }),
    columns: [
      { id: 'name', head: 'Made', weight: 2, cell: (b) => ago(b.at), order: (b) => timeOrder(b.at) },
      {
        id: 'kind', head: 'Kind', weight: 2, order: kindOf,
        cell: (b) => (b.flaw ? h('span.bad', 'damaged') : kindOf(b)),
      },
      {
        id: 'stored', head: 'Stored', weight: 2, class: 'num', descends: true, cell: (b) => fineBytes(storedBytes(b)),
        order: storedBytes,
      },
      { id: 'how', head: 'Consistency', weight: 5, class: 'soft wide', cell: (b) => b.how, order: (b) => b.how },
      {
        id: 'where', head: 'Where', weight: 4, class: 'soft roomy', cell: (b) => placeOf(b.where),
        order: (b) => b.where,
      },
      { id: 'back', head: 'To restore it', weight: 10, cell: backCell },
    ],
  };
  return fetchedList(
    {
      title: `Backups of ${nameOf(address)}`, path: 'backups', query: { address }, layout, empty: 'It has no backups.',
      below: () => [hrefOf(address) && h('p.none', linkTo(address), ' has a button to restore each.'), advice.panel()],
    },
    (/** @type {{backups: wire.Backup[]}} */ found) => found.backups.map((b) => ({ ...b, address: b.id })).reverse());
}
