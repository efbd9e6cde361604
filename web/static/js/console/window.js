// console.html: one console in its own window. The fragment is a link's secret, or else "address=...&kind=...".
import {mountConsole} from './panel.js';
import {locate, messageOf, request} from './server.js';

/** @param {string} selector */
const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** @returns {Promise<{address: string, kind: string}>} */
async function findConsole() {
  const fragment = location.hash.slice(1), {address, kind = 'serial'} = Object.fromEntries(new URLSearchParams(fragment));
  if (address) return {address, kind};
  const advice = 'novaplan console -web ADDRESS prints a link to a console.';
  if (!fragment) throw new Error(`This address lacks its end, after “#”.\n${advice}`);
  const session = await request(locate('v1/session'), {
    method: 'POST', headers: {'Content-Type': 'application/json', 'X-Novaplan-Page': '1'},
    body: JSON.stringify({link: fragment, for: 'console'}),
  });
  // The secret is spent. With the new address, reloading works for as long as the session does.
  history.replaceState(null, '', '#' + new URLSearchParams(session.console));
  return session.console;
}

addEventListener('hashchange', () => location.reload());
try {
  const {address, kind} = await findConsole();
  find('h1').textContent = address;
  document.title = `${address} · novaplan`;
  mountConsole(find('main'), {address, kind, connect: true, standalone: true});
} catch (error) {
  find('#refusal').textContent = messageOf(error);
}
