// The page begins here: it logs in, follows the fleet, and draws the view that the address names.

import { Problem } from './api.js';
import { h, render } from './dom.js';
import { fleetView } from './fleet.js';
import { instanceAddress } from './format.js';
import { frame, listTabs } from './frame.js';
import { handleKey } from './keyboard.js';
import { followAll } from './live.js';
import { here } from './location.js';
import { loginView } from './login.js';
import { firstSession, followSession, linkRefusal } from './session.js';
import { clearStore, onRedraw, redraw, redrawNow, store } from './store.js';
import { button, emptyPage, problemNotice, skeleton } from './widgets.js';

/**
 * A view lives as long as its address is shown, and keeps its state in its closure.
 * @typedef {object} View
 * @property {string} title
 * @property {string} [section] the entry of the navigation that it belongs to
 * @property {() => import('./dom.js').Child} render
 * @property {(key: string) => void} [onKey]
 */

/** @type {(() => View) | undefined} */
let routeOthers;
/** @type {Promise<void> | undefined} */
let loadingOthers;

/** @type {View} */
const missingView = {
  title: 'Not loaded',
  render: () => emptyPage('This view could not be loaded', button('Load the page again', () => location.reload())),
};

/** Loads the other views. They are more than a third of the scripts, so the fleet is shown without them. */
function loadOthers() {
  loadingOthers ??= import('./routes.js').catch(() => ({ route: () => missingView })).then((routes) => {
    routeOthers = routes.route;
    redraw();
  });
}

/** @returns {View} */
function route() {
  const { kind, name } = here();
  if (store.about && !(kind === 'instance' && (name === store.about || store.instances.has(instanceAddress(name))))) {
    followAll();
    return loadingView;
  }
  return kind ? routeOthers?.() ?? loadingView : fleetView();
}

/** @type {View} */
const loadingView = {
  title: 'Loading',
  render: () => [
    h('h1.unseen', 'Loading'),
    skeleton(),
    h('p.none', { role: 'status' }, Date.now() - store.currentAt > 5000 && 'The server hasn’t sent the fleet yet.'),
  ],
};

let view = loadingView;
/** Counts the views that were shown, so that each gets elements of its own. */
let visits = 0;
/** Why the login link was refused. It stays above the first view. @type {Problem | undefined} */
let linkProblem;

function draw() {
  if (view === loadingView && store.loaded) view = route();
  const title = [view.title, store.summary.fleet, 'novaplan'].filter(Boolean).join(' · ');
  if (document.title !== title) document.title = title;
  const page = h('div.page', { key: `${visits} ${view === loadingView}` }, problemNotice(linkProblem), listTabs(),
    view.render());
  render(document.body, frame(view.section, page));
  if (!loadingOthers && (store.loaded || here().kind)) setTimeout(loadOthers); // after this frame is painted
}

/** @param {View} next */
function show(next) {
  view = next;
  visits++;
  linkProblem = undefined;
  document.querySelector('main')?.focus({ preventScroll: true });
  redrawNow();
}

/** How far each entry of the browser's history was scrolled. @type {Map<number, number>} */
const scrolled = new Map();
let entry = markEntry();

/** Returns the id of the current entry of the browser's history. @returns {number} */
function markEntry() {
  history.replaceState(history.state ?? Math.random(), '');
  return history.state;
}

function navigate() {
  if (here().kind === 'login') return location.reload();
  if (!store.loaded) return;
  scrolled.set(entry, scrollY);
  entry = markEntry();
  scrollTo(0, 0);
  show(route());
  scrollTo(0, scrolled.get(entry) ?? scrollY);
}

async function run() {
  let problem = await linkRefusal;
  linkProblem = problem;
  for (let session = firstSession; ; session = followSession()) {
    if (await session) problem = new Problem(401, { title: 'Your session has ended.' });
    clearStore();
    await new Promise((resolve) => show(loginView(() => resolve(undefined), problem)));
    problem = new Problem(401, { title: 'The browser didn’t keep the session. Allow cookies for this site.' });
    store.currentAt = Date.now();
    show(loadingView);
  }
}

history.scrollRestoration = 'manual';
onRedraw(draw);
addEventListener('hashchange', navigate);
addEventListener('keydown', (event) => store.loaded && handleKey(event, view));
setInterval(redraw, 1000); // ages count up
draw();
run();
