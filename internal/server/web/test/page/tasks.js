// An operator's day with one server that watches a folder. Each step builds on the ones before.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server, until } from './server.js';

const hostile = '<img src=x onerror=alert(1)></p>&amp;#?%/';
const rowNames = (user) => user.page.locator('.tbody .c-name').allTextContents();
let browser, server, ann, page;

const steps = [];
/** Adds a step. `caused` matches the requests that are meant to fail in it. */
const step = (name, run, caused) => steps.push([name, () => run().then(() => ann.hadNoErrors(caused))]);

async function statusOf(name) {
  return (await server.json('status')).instances.find(({ address }) => address === `instance.${name}`);
}

/** Does with the patch on the page what the page says. */
async function applyPatch() {
  const [download] = await Promise.all([page.waitForEvent('download'), ann.press('Download')]);
  await download.saveAs(server.path(`spec/${download.suggestedFilename()}`));
  const [git, ...args] = (await page.innerText('.panel .meta code')).split(' ');
  assert.equal(git, 'git');
  execFileSync(git, args, { cwd: server.path('spec') });
}

/** Changes the folder, and opens the plan that then waits. */
async function propose(from, to) {
  await ann.visit('#/');
  server.spec = server.spec.replace(from, () => to);
  await ann.follow('Review');
}

async function approve(label = /^Approve/) {
  await ann.press(label);
  await ann.sees(/^(\d+) of \1 done$/);
}

step('the first plan is approved, and the fleet appears', async () => {
  await ann.follow('Review');
  await approve(/^Approve: .*create 15/);
  await ann.follow('Fleet');
  await ann.sees('15 instances on 7 hosts');
  await ann.sees('All as wanted');
  assert.deepEqual(await page.locator('.zone h2').allTextContents(), ['north', 'south', 'vault']);
  await page.locator('.needs').waitFor({ state: 'hidden' });
});

step('instances are found by what people remember', async () => {
  const { addresses: [ip], host_name: host } = await statusOf('ledger');
  const searches = {
    LEDG: 'ledger', [ip]: 'ledger', [`host:${host} is:locked`]: 'ledger', 'small -web': 'spare',
    'state:stopped': 'spare', 'zone:vault [1]': 'db-1', nothing: '', 'team=shop': 'web-0 web-1 web-2',
  };
  for (const [words, names] of Object.entries(searches)) {
    await page.getByLabel('Search instances').fill(words);
    assert.equal((await rowNames(ann)).join(' '), names, words);
  }
  await ann.press('Instance');
  await ann.press(/^Instance/);
  await page.reload(); // search and order are in the address
  await ann.sees('3 matches');
  assert.deepEqual(await rowNames(ann), ['web-2', 'web-1', 'web-0']);
});

step('on a phone, the headings stand above their cells', async () => {
  const wide = page.viewportSize();
  await page.setViewportSize({ width: 360, height: 740 });
  const edges = (row) => page.locator(row).first().locator('> span:visible')
    .evaluateAll((cells) => cells.map((cell) => cell.getBoundingClientRect().left));
  assert.deepEqual(await edges('.th'), await edges('.tbody .tr'));
  await page.setViewportSize(wide);
});

step('the keyboard reaches everything', async () => {
  await ann.keys('/', 'Escape', 'd', 'b', 'ArrowDown', 'j', 'j', 'k', 'Enter');
  await ann.sees('db-2', 'h1');
  await ann.keys('g', 'p');
  await ann.sees('No plan waits');
  await ann.keys('Control+k', 'n', '2');
  await ann.audit('palette');
  await ann.keys('Enter');
  await ann.sees('kvm-n2', 'h1');
});

step('a host shows what is promised and reserved, and its guests', async () => {
  await ann.sees(/of 60\sGiB promised to guests · .* in use · 4\sGiB reserved/);
  assert.deepEqual(new Set(await page.locator('.tbody .c-host').allTextContents()), new Set(['kvm-n2']));
  await ann.visit('#/hosts?q=rack=r3');
  assert.deepEqual(await rowNames(ann), ['kvm-n3']);
  await ann.keys('/', 'Escape');
  await ann.audit('hosts');
});

step('an instance shows its facts, its placement and its history', async () => {
  const { addresses: [ip], host_name: host, uuid } = await statusOf('web[0]');
  await ann.visit('#/instance/web[0]');
  for (const text of [ip, uuid, '/srv/vms', `Why it is on ${host}`, '5 hosts in another zone', /^Connect$/]) {
    await ann.sees(text);
  }
  await ann.sees(`create on ${host}`, '.timeline');
  await ann.audit('instance');
  await ann.press('Connect');
  await ann.button('Disconnect').waitFor();
  await ann.sees(/console/, '.timeline');
  await ann.press('Disconnect'); // the console has outlived the redrawing of its page
});

step('a console link opens again in its own browser only, until it is revoked', async () => {
  const link = await server.run('console', '-web', 'instance.web[1]');
  const [guest, stranger] = [await User.open(browser, server), await User.open(browser, server)];
  const open = async (user, text) => {
    await user.page.goto('about:blank');
    await user.page.goto(link);
    await user.sees(text);
  };
  await open(guest, /^Connected/);
  await open(guest, /^Connected|has this console open/); // the server may not have seen the first visit end yet
  assert.ok(!(await guest.page.evaluate(() => JSON.stringify(localStorage))).includes(link.split('_').at(-1)));
  guest.hadNoErrors();
  if (await guest.button('Take over').isVisible()) await guest.press('Take over');
  await open(stranger, 'was used before');
  await server.run('web', 'revoke', (await server.run('web', 'list')).match(/^(\S+) .*serial/m)[1]);
  await guest.sees('Your access has ended');
  assert.equal(await guest.button('Try again').count(), 0);
  await open(guest, 'was used before');
  await Promise.all([guest.page.close(), stranger.page.close()]);
});

step('one-off events ask, and happen', async () => {
  await ann.press('Reboot');
  await ann.sees('Interrupts 1 guest');
  await page.getByLabel('Hard').check();
  await ann.press('Reboot web-0');
  await ann.sees(/hard.* done/, '.timeline');

  const target = (await statusOf('web[0]')).host_name === 'kvm-s1' ? 'kvm-s2' : 'kvm-s1';
  await ann.press('Migrate');
  await page.locator('.panel select').selectOption('kvm-n1'); // of another zone
  await ann.sees('Nothing can be applied', '.decide');
  await ann.sees('web-0 can’t move to kvm-n1');
  assert.match(await page.innerText('.panel .notice p'), /^zone|^availability/);
  assert.equal(await ann.button('Migrate web-0').count(), 0);
  await page.locator('.panel select').selectOption(target);
  await ann.sees('No guest is interrupted');
  await ann.audit('question');
  await ann.press('Migrate web-0');
  await ann.sees(/migrate .* done/, '.timeline');
  assert.equal((await statusOf('web[0]')).host_name, target);

  await ann.visit('#/instance/spare');
  await ann.press('Take snapshot');
  await page.getByLabel('Name').fill('before_rebuild');
  await ann.sees('before_rebuild', '.changes');
  await ann.press('Take snapshot of spare');
  await ann.sees('before_rebuild', '.plain');
  await ann.sees(/snapshot.* done/, '.timeline');
  await ann.press('Go back to snapshot.before_rebuild');
  await ann.sees('from snapshot.before_rebuild');
  await ann.press('Leave it');
  await ann.press('Rebuild');
  await ann.sees('Destroys 1 disk', '.decide');
  await ann.press('Rebuild spare');
  await ann.sees(/rebuild done/, '.timeline');
});

step('a lock that is saved but not applied holds a rebuild back', async () => {
  const before = server.spec;
  await propose('state  = "stopped"', 'state  = "stopped"\n  locked = "evidence"');
  await ann.press('Refuse');
  await ann.sees('dropped');
  await ann.visit('#/instance/spare');
  await ann.press('Rebuild');
  await ann.sees('evidence', '.notice');
  assert.equal(await ann.button('Rebuild spare').count(), 0);
  await page.getByLabel('Go by the spec').check();
  await ann.button('Rebuild spare').waitFor();
  server.spec = before;
  await ann.visit('#/');
  await page.locator('.needs').waitFor({ state: 'hidden' });
});

step('an impossible drain gives its reason once', async () => {
  const { host_name: host } = await statusOf('ledger');
  await ann.visit(`#/host/${host}?mode=drain`);
  await ann.sees(`Nothing on ${host} will move`);
  await ann.sees('No guest moves');
  assert.equal(await page.locator('.panel .notice', { hasText: 'ledger' }).count(), 1);
});

step('a locked instance is refused in the words of the command line', async () => {
  const printed = await server.run('reboot', 'instance.ledger').then(assert.fail, (error) => error.stdout);
  await ann.visit('#/instance/ledger');
  await ann.press('Reboot');
  await ann.sees(printed.match(/Error: .*/)[0], '.notice');
  assert.equal(await ann.button('Reboot ledger').count(), 0);
});

step('five instead of three: the plan, and a patch that does it', async () => {
  const before = server.spec;
  await ann.visit('#/instance/web[1]');
  await ann.follow('Plan another count');
  await page.getByLabel('Count').fill('5');
  await ann.keys('Enter');
  await ann.sees('web[4]', '.changes');
  await ann.audit('count');
  assert.equal(server.spec, before);
  await applyPatch();
  await ann.follow('Review');
  await page.getByLabel('A note').fill('for the sale');
  await approve('Approve: create 2');
  assert.match(await server.run('history'), /ann.*for the sale/);
  await ann.visit('#/');
  assert.deepEqual((await rowNames(ann)).slice(3, 6), ['web-3', 'web-4', 'worker-0']);
});

step('a plan that has changed is shown again, and is refused with a word', async () => {
  await propose(/count += 5/, 'count = 4');
  await ann.sees('Terminate 1', 'h1');
  await server.run('migrate', 'instance.web[4]');
  await ann.press('Approve: terminate 1');
  await ann.sees('nothing was approved');
  await ann.sees('new', 'mark');
  await page.getByText('As novaplan plan prints it').click();
  await ann.sees((await server.run('plan', 'spec')).match(/^Plan: .*/m)[0]);
  await ann.audit('plan');
  await page.getByLabel('A note').fill('still needed');
  await ann.press('Refuse');
  await ann.sees('dropped: still needed');
  assert.equal((await statusOf('web[4]')).state, 'running');
  await page.goBack();
  await ann.sees('doesn’t wait any more');
}, /409.*v1\/apply/);

step('the spec and its differences have colours, and a rollback is planned and done', async () => {
  server.spec = server.spec.replace('count = 4', 'count = 5');
  await ann.follow('Fleet');
  await ann.sees('All as wanted');
  await ann.follow('Spec');
  await ann.sees('instance', '.hcl-keyword');
  await ann.sees('(sensitive)', '.hcl-string');
  assert.doesNotMatch(await page.content(), /hunter2/);
  await page.getByLabel('Only this block').fill('instance.web');
  await ann.keys('Enter');
  await page.getByText('"ledger"').first().waitFor({ state: 'detached' });
  await ann.audit('spec');
  await ann.visit('#/history/2');
  await ann.sees('instance.web[4]', 'ins');
  await ann.audit('difference');
  await ann.follow(/^Revision 1/);
  await ann.follow('Plan a rollback');
  await ann.sees('doesn’t change the files');
  await ann.audit('rollback');
  await approve('Roll back: terminate 2');
  await ann.visit('#/block/web?count=5');
  await ann.sees(/^To do it$/);
  await ann.sees('run novaplan apply');
  await ann.follow('Fleet');
  await ann.sees('The folder differs');
  await page.getByText(/Everything matches|All as wanted/).waitFor({ state: 'detached' });
  await ann.audit('unapplied');
  server.spec = server.spec.replace('count = 5', 'count = 3');
  await ann.sees('All as wanted');
  await ann.visit('#/instance/web[4]');
  await ann.sees('No instance web[4]');
  await ann.follow('Search the history');
  await ann.sees(/terminate .*done/);
  await until(async () => !(await server.json('status')).waiting);
});

step('text from users stays text', async () => {
  await propose(/$/, `
    host "odd" {
      for_each = toset(["${hostile}"])
      name     = "odd"
      uri      = "sim://odd"
      labels   = { note = each.key }
    }
    instance "odd" {
      for_each = host.odd
      name     = "odd"
      host     = each.value
      flavor   = flavor.size["small"]
      image    = image.debian
      metadata = { note = each.key, reversed = "\\u202eabc" }
      locked   = each.key
    }\n`);
  const staysText = async (within) => {
    await ann.sees(hostile, within);
    assert.equal(await page.locator('main img').count(), 0);
  };
  await staysText('.changes');
  await page.getByLabel('A note').fill(hostile);
  await approve();
  await ann.page.locator('.operation').getByTitle(`instance.odd["${hostile}"]`).click();
  await staysText('.title');
  await staysText('.facts');
  await ann.sees('reversed=\\u202eabc');
  const encoded = encodeURIComponent(hostile);
  for (const [hash, within] of [
    [`#/?q=${encoded}`, '.c-note'], ['#/host/odd', '.meta'], [`#/host/${encoded}`, 'h1'], ['#/spec', '.code'],
    ['#/spec/1', '.revisions'], ['#/history', '.day'],
  ]) {
    await ann.visit(hash);
    await staysText(within);
  }
  await ann.audit('history');
  await ann.visit('#/instance/%E0%A');
  await ann.sees('No instance');
});

step('a host is drained by its patch', async () => {
  await ann.visit('#/host/kvm-s1');
  await ann.follow('Plan a drain');
  await ann.sees('kvm-s1 → kvm-s2', '.changes');
  await ann.sees('novaplan drain kvm-s1');
  await ann.audit('drain');
  await applyPatch();
  await ann.follow('Review');
  await approve();
  await ann.visit('#/host/kvm-s1');
  await ann.sees('drained', '.tag');
  await ann.sees('No instances here');
});

step('a long drain shows progress, rate and time left', async () => {
  await propose('"sim://kvm-v1"', '"sim://kvm-v1"\n  mode = "drain"');
  await ann.press(/^Approve/);
  await ann.sees(/ of 512\sGiB · .*iB\/s · \d+\smin left/);
  const first = await page.innerText('.gauge + .num');
  await until(async () => await page.innerText('.gauge + .num') !== first);
  await ann.follow(/^Operations/);
  await ann.sees('Lately');
  await ann.audit('operations');
  server.spec = server.spec.replace(/count += 6/, 'count = 5');
  await ann.follow('Fleet');
  for (const text of ['Drain kvm-v1', 'draining', '→ kvm-v2', 'A plan waits']) await ann.sees(text);
  await ann.audit('fleet');
});

step('a viewer reads everything and sees no buttons', async () => {
  const viewer = await User.open(browser, server);
  await viewer.visit('#/');
  await viewer.logIn(await server.token(hostile, 'viewer'));
  await viewer.sees(hostile, '.user');
  assert.equal(await viewer.page.locator('.c-console a').count(), 0);
  for (const [hash, text] of Object.entries({
    '#/instance/web[0]': 'UUID', '#/plans': 'worker[5]', '#/operations': 'waits its turn', '#/rollback/1': 'prints it',
  })) {
    await viewer.visit(hash);
    await viewer.sees(text);
    assert.equal(await viewer.page.locator('main :is(button, input, .console-slot)').count(), 0, hash);
  }
  viewer.hadNoErrors();
  await viewer.page.close();
});

step('the rest of a request is cancelled', async () => {
  await ann.follow('Follow');
  await ann.press('Start no more');
  await ann.sees('0 of 2 done · 1 cancelled');
});

step('the page outlasts its server, and then shows what is wrong', async () => {
  await ann.visit('#/instance/web[0]');
  await ann.sees('UUID');
  await server.stop();
  await ann.sees('The server doesn’t answer', '.banner');
  await ann.sees('UUID');
  assert.equal(await ann.button('Reboot').count(), 0);
  server.spec += 'mistake {}\n';
  await server.start({ NOVAPLAN_SIM_FAULTS: 'cut kvm-n3; fail kvm-s2 CreateVolume' });
  await ann.press('Take snapshot');
  await ann.press('Take snapshot of web-0');
  await ann.sees('failed', '.operation');
  await ann.follow('Fleet');
  for (const text of ['kvm-n3 doesn’t answer', 'can’t be seen', 'The folder is refused']) await ann.sees(text);
  assert.doesNotMatch(await ann.page.getByLabel('Needs attention').innerText(), /snapshot/); // The server doesn't list it.
  await ann.audit('trouble');
}, /net::ERR|503/);

test('tasks', async (t) => {
  [browser, server] = await Promise.all([launch(t), Server.create(t)]);
  server.configure('spec_dir = "spec"\nsettings { auto_apply = "none" }');
  server.spec = readFileSync(new URL('fleet.np.hcl', import.meta.url));
  await server.start({ NOVAPLAN_SIM_TIMES: 'real' });
  ann = await User.open(browser, server);
  page = ann.page;
  await ann.visit('#/');
  await ann.logIn(await server.token('ann', 'operator'));
  for (const [name, run] of steps) {
    let passed = false;
    await t.test(name, () => run().then(() => (passed = true)));
    if (!passed) break; // the later steps would only wait in vain
  }
});
