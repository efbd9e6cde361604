// The lists of a fleet whose guests are in modules. Each step builds on the ones before.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server, until } from './server.js';

let server, ann;

const cells = (column) => ann.page.locator(`.tbody .c-${column}`).allTextContents();
const shows = (column, texts) => until(async () => assert.deepEqual(await cells(column), texts) ?? true);

/** Audits a view that is built like an audited one, if its pictures are wanted. */
const picture = (name) => process.env.SCREENSHOTS && ann.audit(name);

/** Opens a row's command, and returns its arguments as a shell reads them. */
async function advised(command) {
  await ann.button(command).first().click();
  const line = await ann.page.innerText('.advice code');
  return execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' }).trim().split('\n').slice(1);
}

const steps = {
  async 'guests are sorted by their load'() {
    await ann.follow('Review');
    await ann.press(/^Approve/);
    await ann.sees(/^(\d+) of \1 done$/);
    await ann.follow('Fleet');
    await ann.sees('80 instances on 12 hosts');
    await ann.press('Memory');
    await until(async () => (await cells('name'))[0] === 'warehouse');
    const isAnyCut = (notes) => notes.some((note) => note.scrollHeight > note.clientHeight + 1);
    await ann.sees('tier=frontend', '.c-note');
    assert.ok(!await ann.page.locator('.tbody .c-note > span').evaluateAll(isAnyCut));
    await picture('teams-load');
  },

  async 'no more is free than a host has'() {
    await ann.visit('#/hosts');
    await ann.sees('left with overcommit');
    const gib = (text) => Number(/^([\d.]+)\sGiB/.exec(text)?.[1] ?? 0);
    const [free, total, used, room] = await Promise.all(['free', 'total', 'used', 'room'].map(cells));
    assert.ok(room.some((text, n) => gib(text) > gib(total[n])), room.join());
    assert.ok(free.every((text, n) => gib(text) + gib(used[n]) <= gib(total[n]) + 1), free.join());
    await picture('teams-hosts');
  },

  async 'lists lead to their instances, and back'() {
    for (const [list, text] of [['Pools', '/srv/backups'], ['Images', 'rocky'], ['Networks', '78 of 100']]) {
      await ann.follow(list);
      await ann.sees(text);
      await picture(list.toLowerCase());
    }
    await ann.follow('2 instances');
    await shows('name', ['proxy-0', 'proxy-1']);
    await ann.follow('Volumes');
    await ann.sees('detached');
    await ann.audit('volumes');
    await ann.follow('team-shop-db');
    await ann.follow('module.team["shop"].volume.data');
    await shows('instance', ['team-shop-db']);
    await ann.follow('vms');
    await shows('instances', ['80 instances']);
    await ann.follow('Servers');
    await ann.sees('No server can be spared');
    await picture('servers');
  },

  async 'an instance shows its firewall'() {
    await ann.visit('#/instance/team-shop-web-0');
    await ann.sees('ingress tcp/443 10.0.0.0/8', '.facts');
    await picture('firewall');
  },

  async 'the command of a backup restores it, and that of the trash undoes that'() {
    await server.run('backup', 'team-wiki-db', '-auto-approve');
    await ann.visit('#/operations');
    await ann.sees(/^Backup team-wiki-db/);
    await ann.visit('#/backups');
    await ann.sees('team-wiki-db');
    await ann.audit('backups');
    await ann.follow(/^\d+ guests have no schedule$/);
    await ann.sees(/^74 matches$/);
    assert.deepEqual([...new Set(await cells('next'))], ['no schedule']);
    await ann.page.getByLabel('Search backups').fill('wiki-db');
    await ann.follow(/^\d backups?$/);
    await ann.sees('Backups of team-wiki-db');
    await ann.page.getByLabel('Search backups').fill('kind:full');
    const restore = await advised(/^novaplan restore/);
    await picture('backups-of');
    await server.run('-chdir=spec', ...restore, '-auto-approve');
    await ann.visit('#/trash');
    const revert = await advised(/^novaplan revert/);
    await server.run('-chdir=spec', ...revert, '-auto-approve');
    await ann.visit('#/history?q=team-wiki-db revert');
    await ann.sees(/revert.* done/, '.day');
  },

  async 'a drain is shown without the plan that waits'() {
    server.spec = server.spec.replace('ci = 14', 'ci = 1');
    await ann.visit('#/');
    await ann.sees('A plan waits');
    await picture('teams');
    const { host_name: host } = (await server.json('status')).instances.find(({ name }) => name === 'team-ci-web-9');
    await ann.visit(`#/host/${host}?mode=drain`);
    await ann.sees('team-ci-web-9', '.changes');
    await ann.sees('which this plan leaves out');
    assert.doesNotMatch(await ann.page.innerText('main'), /Destroys|Terminate|A plan waits|Warning/);
    await picture('teams-drain');
  },

  async 'a firewall’s difference is shown as it is written'() {
    server.spec = server.spec.replace('ci = 1 ', 'ci = 12 ').replace('[22, 443]', '[22, 80, 443]');
    await ann.visit('#/');
    await ann.sees(/^2 to terminate/);
    await ann.follow('Review');
    await ann.sees(/^Approve: terminate 2/);
    await picture('teams-plan');
    await ann.press(/^Approve/);
    await ann.sees(/^(\d+) of \1 done$/);
    await ann.visit('#/history/2');
    await ann.sees(/protocol = "tcp"/, 'ins');
    await picture('teams-difference');
    await ann.visit('#/trash');
    await advised(/^novaplan undelete/);
    await ann.audit('trash');
    for (const view of ['capacity', 'operations', 'history', 'host/a1', 'instance/team-wiki-db']) {
      await ann.visit(`#/${view}`);
      await picture(`teams-${view.split('/')[0]}`);
    }
  },
};

test('lists', async (t) => {
  const browser = await launch(t);
  server = await Server.create(t);
  server.configure('spec_dir = "spec"\nusage_interval = "1s"\nsettings { auto_apply = "none" }');
  cpSync(new URL('teams', import.meta.url), server.path('spec'), { recursive: true });
  await server.start();
  ann = await User.open(browser, server);
  await ann.visit('#/');
  await ann.logIn(await server.token('ann', 'operator'));
  for (const [name, run] of Object.entries(steps)) await t.test(name, () => run().then(() => ann.hadNoErrors()));
});
