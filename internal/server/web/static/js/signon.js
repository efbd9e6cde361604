// Single sign-on. While the browser is at the identity provider, the tab keeps the secret from which the server derives
// state, nonce and PKCE verifier. Unlike a cookie, that storage is closed to other ports and sibling domains.

import { post, Problem } from './api.js';

const page = new URL('.', location.href).href;
const key = `login ${page}`;

/** The answer that asks the person to choose a role, until they have. @type {wire.Login | undefined} */
export let choice;

/** @template T @param {(storage: Storage) => T} use */
function withStorage(use) {
  try {
    return use(sessionStorage);
  } catch {
    throw new Problem(401, { title: 'The browser keeps no data for this site. Allow cookies for it.' });
  }
}

/** Sends the browser to the provider. */
export async function beginSignOn() {
  const { url, secret } = await post('login/begin', { page });
  withStorage((storage) => storage.setItem(key, JSON.stringify({ secret, view: location.hash })));
  location.assign(url);
}

/** Finishes the login if the provider has just sent the browser back. */
export async function finishSignOn() {
  const { code, state, error } = Object.fromEntries(new URLSearchParams(location.search));
  if (!state) return;
  const { secret, view = '' } = withStorage((storage) => JSON.parse(storage.getItem(key) ?? '{}'));
  sessionStorage.removeItem(key);
  history.replaceState(null, '', page + view);
  if (!secret) throw new Problem(401, { title: 'This login wasn’t begun in this tab. Log in again.' });
  if (!code) throw new Problem(401, { title: `The identity provider refused the login (${error?.slice(0, 60)}).` });
  const login = await post('login', { page, secret, code, state });
  if (login.status === 'choose') choice = login;
}

/** @param {string} stack empty for the whole fleet */
export const choose = (stack) =>
  post('login', { page, stack, ticket: choice?.ticket }).finally(() => (choice = undefined));
