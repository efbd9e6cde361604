// 500 hosts and 10,000 instances. Sizes are asserted. Times are only printed, of NOVAPLAN_TEST_FIGURES visits.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server } from './server.js';

/** Runs in the page, and logs the time at which the frame with the first rows is done. Polling would delay it. */
function noteFirstView() {
  new MutationObserver((_, observer) => {
    if (!document.querySelector('.tbody .tr')) return;
    observer.disconnect();
    requestAnimationFrame(() => console.debug(performance.now()));
  }).observe(document, { childList: true, subtree: true });
}

/** Runs in the page, and scrolls by three rows in each frame. */
async function scrollFrames() {
  const times = [];
  let elements = 0;
  for (let before = await new Promise(requestAnimationFrame); times.length < 120;) {
    scrollBy(0, 90);
    const now = await new Promise(requestAnimationFrame);
    times.push(Math.round(now - before));
    elements = Math.max(elements, document.getElementsByTagName('*').length);
    before = now;
  }
  times.sort((a, b) => a - b);
  return { median: times[60], p95: times[114], elements };
}

/** Opens a login link in a new profile, whose cache is empty, and notes the milliseconds to the first row. */
async function firstVisit(browser, server, times) {
  const user = await User.open(browser, server);
  await user.page.addInitScript(noteFirstView);
  const drawn = user.page.waitForEvent('console', (message) => message.type() === 'debug');
  await user.page.goto(await server.run('web'));
  times.push(Math.round(Number((await drawn).text())));
  return user;
}

test('500 hosts and 10,000 instances', async (t) => {
  const server = await Server.create(t);
  server.configure();
  server.spec = readFileSync(new URL('../../../../../examples/fleet-1000/fleet.np.hcl', import.meta.url));
  await server.start();
  const browser = await launch(t);
  const visits = Number(process.env.NOVAPLAN_TEST_FIGURES || 1);
  let user;
  for (const hosts of visits > 1 ? [50, 500] : [500]) {
    await user?.page.close();
    await server.run('apply', '-auto-approve', '-var', `hosts=${hosts}`, '-var', `instances=${20 * hosts}`, 'spec');
    const times = [];
    while (times.length < visits - 1) await (await firstVisit(browser, server, times)).page.close();
    user = await firstVisit(browser, server, times);
    t.diagnostic(`first views of ${20 * hosts} instances, with login and an empty cache: ${times.join(', ')} ms`);
  }
  const { page } = user;
  await user.sees('10,000 instances on 500 hosts');
  await page.waitForFunction(() => performance.getEntries().some(({ name }) => name.includes('v1/operations')));

  const bytes = await user.bytesLoaded();
  const { median, p95, elements } = await page.evaluate(scrollFrames);
  t.diagnostic(`loaded: ${bytes} bytes`);
  t.diagnostic(`frames while scrolling: median ${median} ms, 95th percentile ${p95} ms; ${elements} elements`);
  assert.ok(bytes > 50_000 && bytes < 300_000, `${bytes} bytes`);
  assert.ok(elements < 2000, `${elements} elements`);

  await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
  await user.follow('vm-9999');
  await user.sees('Best hosts');
  await page.goBack();
  await user.sees('vm-9998'); // where the list was left
  await page.getByLabel('Search instances').fill('vm[777');
  await user.sees('11 matches');
  await page.evaluate(() => scrollTo(0, 0));
  await user.audit('large');

  for (const [hash, text] of Object.entries({
    '#/hosts': 'kvm0001', '#/pools': 'Promised', '#/images': '10,000 instances',
    '#/networks': '10,000 instances', '#/?sort=-ram': 'vm-',
    '#/backups': '10,000 guests have no backup', '#/operations': 'at least 200 done', '#/history': 'Show older',
    '#/block/vm?count=9000': 'Show 500 more',
  })) {
    await user.visit(hash);
    await user.sees(text);
    assert.ok(await page.locator('*').count() < 2000, hash);
  }
  await user.visit('#/spec');
  await user.follow('Next');
  await user.sees('Lines 1,001 to');

  await user.visit('#/instance/vm%5B9999%5D');
  await page.reload();
  await user.sees('Best hosts');
  const ofOne = await user.bytesLoaded('/v1/');
  t.diagnostic(`answers for the view of one guest: ${ofOne} bytes`);
  assert.ok(ofOne < 25_000, `${ofOne} bytes`);
  user.hadNoErrors();
});
