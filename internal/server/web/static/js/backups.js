// The backups of an instance, the newest first.

import { h } from './dom.js';
import { dotted, fineBytes } from './format.js';
import { ago, Folds } from './widgets.js';

/** Returns the function that draws them. @param {(backup: wire.Backup) => import('./dom.js').Child} restoreButton */
export function backupList(restoreButton) {
  const folds = new Folds(5);
  return (/** @type {wire.InstanceDetail} */ { backups, uuid, host }) => backups && h('section', h('h2', 'Backups'),
    h('ul.backups', folds.list('backups', backups.toReversed(), (b) => h('li', { key: b.id },
      h('div',
        h('p', h('b', ago(b.at)), ' · ', dotted(b.parent ? 'incremental' : 'full',
          fineBytes(b.disks.reduce((sum, disk) => sum + disk.stored_bytes, 0)), b.how)),
        h('small', dotted(b.id, b.where, b.why_full && `full copy: ${b.why_full}`)),
        b.uuid !== uuid && h('p.warn', 'It is of another guest that had this address.'),
        b.flaw && h('p.bad', `It can’t be restored: ${b.flaw}`)),
      host && !b.flaw && restoreButton(b)))));
}
