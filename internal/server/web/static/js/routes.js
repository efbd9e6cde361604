// All views but the fleet's, by their addresses.

import { backupSetsView, backupsView } from './backups.js';
import { blockView } from './block.js';
import { h } from './dom.js';
import { historyView } from './history.js';
import { hostView } from './host.js';
import { hostsView } from './hosts.js';
import { instanceView } from './instance.js';
import { here } from './location.js';
import { networksView } from './networks.js';
import { operationsView } from './operations.js';
import { inFolder } from './place.js';
import { pendingView, plansView } from './plans.js';
import { capacityView } from './room.js';
import { serversView } from './servers.js';
import { newGuestView } from './sizing.js';
import { differenceView, rollbackView, specView } from './spec.js';
import { imagesView, poolsView, volumesView } from './storage.js';
import { isTenant } from './store.js';
import { trashView } from './trash.js';
import { emptyPage } from './widgets.js';

/** @returns {import('./app.js').View} */
export function route() {
  const { kind, name, parameters } = here();
  if (kind === 'capacity' && !isTenant()) return capacityView(parameters);
  if (kind === 'pools' && !isTenant()) return poolsView();
  if (kind === 'servers' && !isTenant() && !inFolder) return serversView();
  switch (kind) {
    case 'volumes': return volumesView();
    case 'images': return imagesView();
    case 'networks': return networksView();
    case 'backups': return name ? backupsView(name) : backupSetsView();
    case 'trash': return trashView();
    case 'new': return newGuestView();
    case 'hosts': return hostsView();
    case 'host': return hostView(name, parameters);
    case 'instance': return instanceView(name.replace(/^([\w-]+\/)?instance\./, '$1'), parameters);
    case 'block': return blockView(name, parameters);
    case 'operations': return operationsView(name);
    case 'plans': return name ? pendingView(name) : plansView();
    case 'history': return name ? differenceView(name, parameters) : historyView(parameters);
    case 'spec': return specView(name, parameters);
    case 'rollback': return rollbackView(name);
  }
  const title = 'No such view';
  return { title, render: () => emptyPage(title, h('a.button', { href: '#/' }, 'Go to the fleet')) };
}
