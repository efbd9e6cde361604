// Finds the session and follows the fleet while it lasts. The page loads this module first, so that the server is
// already answering while the views are loaded.

import { asProblem, call, post } from './api.js';
import { backOff, followFleet } from './live.js';
import { here } from './location.js';
import { finishSignOn } from './signon.js';
import { redraw, store } from './store.js';

/** Redeems the login link in the address, if there is one, and returns its refusal. */
async function redeemLink() {
  const { kind, name: link } = here();
  if (kind !== 'login') return undefined;
  history.replaceState(null, '', '#/');
  return link ? post('session', { link, for: 'login' }).then(() => undefined, asProblem) : undefined;
}

/** Asks until the server says whether there is a session. @returns {Promise<wire.Session | undefined>} */
async function findSession() {
  for (let failures = 0; ; await backOff(failures++)) {
    try {
      const session = await call('GET', 'session').catch((error) => {
        if (asProblem(error).status !== 503) throw error;
        return call('GET', 'session', { query: { stale: true } });
      });
      store.connection = 'connecting';
      // A certificate alone is no session. Otherwise its owner could neither log out nor use a token.
      return session.id ? session : undefined;
    } catch (error) {
      const { temporary, code, message } = asProblem(error);
      store.connection = temporary ? 'lost' : 'connecting';
      store.complaint = code === 'unreachable' ? '' : message;
      if (!temporary) return undefined;
      redraw();
    }
  }
}

/** Follows the fleet until the session ends, and returns whether there was a session. */
export async function followSession() {
  store.session = await findSession();
  if (!store.session) return false;
  await followFleet();
  return true;
}

export const linkRefusal = finishSignOn().then(redeemLink, asProblem);
export const firstSession = linkRefusal.then(followSession);
