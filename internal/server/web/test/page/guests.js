// Graphs, starting and stopping, and backups. Each step builds on the ones before.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server, until } from './server.js';

const fleet = `
host "kvm1" { uri = "sim://kvm1" }
pool "vms" { path = "/srv/vms" }
flavor "small" {
  vcpus = 2
  ram   = "1GiB"
  disk  = "1GiB"
}
image "debian" { source = "https://images.example.org/debian-13.qcow2" }
network "lan" { bridge = "br0" }
instance "web" {
  for_each = toset(["a", "b"])
  flavor   = flavor.small
  image    = image.debian
  nic { network = network.lan }
  backup {
    interval = "24h"
    pool     = pool.vms
  }
}
`;

let server, ann, token;

async function call({ secret }, path, body) {
  const headers = { Authorization: `Bearer ${secret}`, 'X-Auth-Token': secret, 'Content-Type': 'application/json' };
  const response = await fetch(server.url + path, { headers, method: body && 'POST', body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return path === 'metrics' || !text ? text : JSON.parse(text);
}

const steps = {
  async 'samples reach the metrics, the status and the graphs'() {
    await until(async () => /^novaplan_instance_cpu_seconds_total.*web/m.test(await call(token, 'metrics')));
    assert.match(await server.run('status', '-o', 'wide'), /web\["a"\] .* 256 MiB of 1 GiB +512 MiB/);
    await ann.visit('#/host/kvm1');
    await ann.sees('on the host', '.graphs');
    await ann.follow('web-a');
    await ann.sees('256 MiB in the guest', '.graphs');
    await ann.page.getByLabel('Period').selectOption('Last 6 hours');
    await ann.sees('averages of 5 min');
    await ann.page.getByRole('img', { name: 'Memory: at most 512 MiB' }).hover();
    await ann.sees('– in the guest');
  },

  async 'the chosen backup is restored after its plan'() {
    await ann.press('Back up');
    await ann.sees('Backup', '.changes h2');
    await ann.press('Back up web-a');
    await ann.sees('backup done', '.timeline');
    await server.run('backup', 'instance.web["a"]', '-auto-approve');
    const own = (await server.json('status')).backups.filter(({ instance }) => instance.includes('"a"'));
    await until(async () => await ann.page.locator('.backups li').count() === own.length);
    await ann.press(`Restore ${own[0].id}`);
    await ann.sees(own[0].id, '.changes');
    await ann.sees('Interrupts 1 guest');
    await ann.audit('restore');
    assert.equal((await server.json('status')).trash.length, 0);
    await ann.press('Restore web-a');
    await until(async () => (await server.json('status')).trash.length === 1);
    await ann.sees(`from the backup ${own[0].id}`, '.timeline');
  },

  async 'a tab that is opened on a guest follows only that one, until it needs the others'() {
    const abouts = [];
    const note = (request) => request.url().includes('v1/overview') && abouts.push(request.headers()['novaplan-about']);
    const reopen = async () => {
      await ann.visit('#/instance/web-a');
      await ann.page.reload();
      await ann.sees('backup done', '.timeline');
    };
    await reopen();
    ann.page.on('request', note);
    await server.run('reboot', 'web-a');
    await ann.sees('reboot done', '.timeline');
    assert.ok(abouts.length > 0 && abouts.every(Boolean), abouts.join());
    ann.page.off('request', note);
    await ann.keys('Control+k', ...'web-b', 'Enter');
    await ann.sees('web-b', 'h1');
    await reopen();
    await ann.follow('Fleet');
    await ann.sees('2 instances');
    await ann.visit('#/instance/nobody');
    await ann.page.reload();
    await ann.sees(/nobody/, 'main');
    const widened = ann.page.waitForRequest((request) => request.url().endsWith('v1/overview'));
    await ann.follow('Fleet');
    await widened; // With a cursor, it would wait for a change.
    await reopen();
    ann.hadNoErrors();
  },

  async 'a stop is recorded with its reason, until the guest is started'() {
    await ann.press('Stop');
    await ann.page.getByLabel('Reason').fill('<b>leaks</b>');
    await ann.sees('Interrupts 1 guest');
    await ann.audit('stop');
    await ann.press('Stop web-a');
    await ann.sees('stopped', '.tag');
    await ann.sees(/stopped by .*<b>leaks<\/b>/, '.notice');
    await ann.press('Start');
    await ann.sees('ends its recorded stop');
    await ann.press('Start web-a');
    await ann.sees('running', '.tag');
    assert.equal((await server.json('status')).instances[0].recorded_stop, undefined);
  },

  async 'selected rows are stopped and started together'() {
    const states = async () => (await server.json('status')).instances.map(({ state }) => state).join();
    await ann.visit('#/');
    await ann.page.getByLabel('Select all that are listed').check();
    await ann.sees('2 selected');
    await ann.audit('selection');
    await ann.press('Stop');
    await ann.page.getByLabel('Reason').fill('night');
    await ann.sees('Interrupts 2 guests');
    await ann.audit('stop-several');
    assert.equal(await states(), 'running,running');
    await ann.press('Stop 2 guests');
    await until(async () => await states() === 'stopped,stopped');
    assert.equal((await server.json('status')).instances[1].recorded_stop.reason, 'night');

    // A row that the search hides still counts, and one that runs needs no start.
    await ann.sees('stopped 2', '.chips');
    await ann.page.getByLabel('Select web-b').check();
    await ann.keys('/', ...'web-a');
    await ann.sees('1 selected, 1 of them hidden by the search');
    await ann.press('Start');
    await ann.press('Start 1 guest');
    await until(async () => await states() === 'stopped,running');
    await ann.page.getByLabel('Search instances').fill('');
    await ann.sees('running 1', '.chips');
    await ann.page.getByLabel('Select all that are listed').check();
    await ann.press('Start');
    await ann.sees('nothing to start for web-b');
    await ann.press('Start 1 guest');
    await until(async () => await states() === 'running,running');
    await ann.follow('web-a');
  },

  async 'a guest of a folder is stopped by its patch'() {
    await ann.press('Stop');
    await ann.press('Edit its files instead');
    await ann.sees(`novaplan stop 'instance.web["a"]'`);
    await ann.sees('Interrupts 1 guest');
    const [download] = await Promise.all([ann.page.waitForEvent('download'), ann.press('Download')]);
    execFileSync('git', ['apply', '--unidiff-zero', await download.path()], { cwd: server.path('spec') });
    await ann.sees('stopped', '.tag');
    assert.deepEqual((await server.json('status')).instances.map(({ wanted }) => wanted), ['stopped', 'running']);
  },

  async 'one guest of a module that is used twice is found by its name, and stopped alone'() {
    mkdirSync(server.path('spec/team'));
    writeFileSync(server.path('spec/team/main.np.hcl'),
      'variable "of" {}\ninstance "vm" {\n  flavor = var.of[0]\n  image = var.of[1]\n}\n');
    writeFileSync(server.path('spec/teams.np.hcl'),
      'module "team" {\n  source = "./team"\n  count = 2\n  of = [flavor.small, image.debian]\n}\n');
    const states = async () => (await server.json('status', '-module', 'team')).instances.map(({ state }) => state);
    await until(async () => (await states()).join() === 'running,running');
    await ann.visit('#/');
    await ann.sees('team-1-vm', '.c-name');
    await ann.visit('#/instance/team-1-vm');
    await ann.press('Stop');
    await ann.press('Edit its files instead');
    await ann.sees('Interrupts 1 guest');
    const [download] = await Promise.all([ann.page.waitForEvent('download'), ann.press('Download')]);
    execFileSync('git', ['apply', await download.path()], { cwd: server.path('spec') });
    await ann.sees('stopped', '.tag');
    assert.deepEqual(await states(), ['running', 'stopped']);
  },

  async 'a tenant stops and starts a guest of API clients, and sees only its usage'() {
    const bob = await server.json('token', 'create', '-name', 'bob', '-role', 'operator', '-stack', 'shop');
    const [{ id: flavorRef }] = (await call(bob, 'compute/v2.1/flavors')).flavors;
    const [{ id: imageRef }] = (await call(bob, 'image/v2/images')).images;
    const made = await call(bob, 'compute/v2.1/servers', { server: { name: 'till', flavorRef, imageRef } });
    const is = (status) => until(async () => {
      const shown = (await call(bob, `compute/v2.1/servers/${made.server.id}`)).server;
      return shown.status === status && !shown['OS-EXT-STS:task_state'];
    });
    await is('ACTIVE');
    for (const path of ['v1/usage', 'v1/usage?brief=true']) {
      assert.match(await until(async () => Object.keys((await call(bob, path)).usage).join()), /^shop[^,]*$/);
    }
    assert.deepEqual((await call(bob, 'v1/backup-sets')).sets, []);
    const user = await User.open(ann.page.context().browser(), server);
    await user.visit('#/');
    await user.logIn(bob);
    await user.follow(/^shop.till/);
    for (const [action, status] of [['Stop', 'SHUTOFF'], ['Start', 'ACTIVE']]) {
      await user.press(action);
      await user.press(new RegExp(`^${action} shop`));
      await is(status);
    }
    const { server: { id } } = await call(bob, 'compute/v2.1/servers', { server: { name: 'safe', flavorRef, imageRef } });
    await until(async () => (await call(bob, `compute/v2.1/servers/${id}`)).server.status === 'ACTIVE');
    await call(bob, `compute/v2.1/servers/${id}/action`, { lock: null });
    await user.visit('#/');
    await user.sees('locked', '.c-note');
    await user.sees('running 2', '.chips');
    await user.page.getByLabel('Select all that are listed').check();
    await user.press('Stop');
    await user.sees(/left out: shop.safe/);
    await user.press('Stop 1 guest');
    await is('SHUTOFF');
    user.hadNoErrors();
  },

  async 'a new VM and a resize show what to write, and its plan'() {
    await ann.visit('#/');
    await ann.follow('New VM');
    await ann.page.getByLabel('Name').fill('web');
    await ann.press('Show the plan');
    await ann.sees('choose another name');
    ann.hadNoErrors(/400.*whatif/);
    await ann.page.getByLabel('Name').fill('mail');
    await ann.sees('Show the plan again');
    await ann.press('Show the plan');
    await ann.sees('mail', '.changes');
    await ann.audit('new');
    assert.doesNotMatch(await server.run('status'), /mail/);
    server.spec += await ann.page.locator('.stack pre.code').textContent();
    await until(async () => (await server.json('status', 'mail')).instances[0].state === 'running');
    await ann.sees(/mail exists/);

    await ann.visit('#/instance/web-b');
    await ann.press('Resize');
    await ann.page.getByRole('combobox', { name: 'Size' }).selectOption('a size of its own');
    await ann.page.getByLabel('Memory in GiB').fill('1.5');
    await ann.press('Show the plan');
    await ann.sees('1536 MiB', '.changes');
    await ann.audit('resize');
    await ann.sees('Resize', '.changes h2');
    const text = await ann.page.locator('.stack pre.code').textContent();
    assert.equal(text, 'ram = lookup({ "b" = "1536MiB" }, each.key, null)\n');

    // The text does what its plan has shown, and outdates that.
    server.spec = server.spec.replace('  nic { network', `  ${text}  nic { network`);
    await ann.sees('Show the plan again');
    const [a] = (await server.json('status', 'web-a')).instances;
    assert.deepEqual([a.flavor, a.memory_mib], ['flavor.small', 1024]);
  },
};

test('guests', async (t) => {
  const browser = await launch(t);
  server = await Server.create(t);
  server.configure(`spec_dir = "spec"
    usage_interval   = "1s"
    instance_metrics = "all"
    settings { auto_apply = "all" }`);
  server.spec = fleet;
  await server.start();
  token = await server.token('ann', 'operator');
  ann = await User.open(browser, server);
  await ann.visit('#/');
  await ann.logIn(token);
  for (const [name, run] of Object.entries(steps)) await t.test(name, () => run().then(() => ann.hadNoErrors()));
});
