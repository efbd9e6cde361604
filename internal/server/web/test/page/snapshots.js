// Taking snapshots of a guest, going back to them and deleting them. Each step builds on the ones before.

import assert from 'node:assert/strict';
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
volume "data" { size = "1GiB" }
volume "logs" { size = "1GiB" }
instance "db" {
  flavor = flavor.small
  image  = image.debian
  nic { network = network.lan }
  attach { volume = volume.data }
  attach { volume = volume.logs }
}
`;

const message = 'PostgreSQL 19 <img src=x onerror=alert(1)> &amp;';
let browser, server, ann;

const recorded = () => server.json('snapshot', 'list');
const disk = (name) => ann.page.getByRole('group', { name: 'Disks' }).getByLabel(name, { exact: true });
const rows = (user) => user.page.locator('.snapshots tbody tr');
const cells = (row) => rows(ann).nth(row).locator('td').allInnerTexts();
const hasRows = (n) => until(async () => await rows(ann).count() === n);

/** Presses the button that approves, and returns the request that it sends. */
async function approve(label) {
  const [request] = await Promise.all([ann.page.waitForRequest(/v1\/apply$/), ann.press(label)]);
  return request.postDataJSON();
}

/** Returns the files of the guest's root disk and volumes. Going back gives a disk a new one. */
async function files() {
  const response = await ann.page.evaluate(() => fetch('v1/instance?address=instance.db').then((r) => r.json()));
  return Object.fromEntries(response.disks.map(({ role, volume, path }) => [volume ?? role, path]));
}

const steps = {
  async 'a snapshot takes all disks, and keeps its name and message'() {
    await ann.sees('It has no snapshot', '.snapshots');
    await ann.press('Take snapshot');
    for (const name of ['root', 'volume.data', 'volume.logs']) assert.ok(await disk(name).isChecked(), name);
    assert.equal(await ann.page.locator('.panel [type=checkbox]').count(), 3);
    await ann.page.getByLabel('Name').fill('before_upgrade');
    await ann.page.getByLabel('Message').fill(message);
    await ann.sees('before_upgrade', '.changes');
    await ann.audit('take-snapshot');
    assert.deepEqual(await recorded(), []);
    const { options } = await approve('Take snapshot of db');
    assert.deepEqual(options.asks,
      [{ action: 'snapshot', instance: 'instance.db', name: 'before_upgrade', all_disks: true }]);
    await hasRows(1);
    const [name, taken, disks] = await cells(0);
    assert.deepEqual(name.split(/\n+/), ['before_upgrade', message]);
    assert.match(taken, / ago/);
    assert.equal(disks, 'root, volume.data, volume.logs');
    assert.equal(await ann.page.locator('main img').count(), 0);
  },

  async 'it takes fewer disks, but never none, and needs no name'() {
    await ann.press('Take snapshot');
    await ann.sees('db-1', '.changes');
    await Promise.all([ann.page.waitForRequest(/v1\/plan$/), disk('root').uncheck()]);
    const ofAll = ann.page.waitForRequest((request) => request.postData()?.includes('"all_disks":true'));
    await disk('root').check();
    assert.equal((await ofAll).postDataJSON().options.asks[0].disk, undefined);
    await disk('volume.logs').uncheck();
    await disk('root').uncheck();
    assert.ok(await disk('volume.data').isDisabled());
    await disk('root').check();
    const { options } = await approve('Take snapshot of db');
    assert.deepEqual(options.asks, [{ action: 'snapshot', instance: 'instance.db', disk: 'root,volume.data' }]);
    await hasRows(2);
    const [name, , disks] = await cells(0);
    assert.deepEqual([name, disks], ['db-1', 'only root, volume.data']);
    await rows(ann).last().scrollIntoViewIfNeeded();
    await ann.audit('snapshots');
  },

  async 'the list has the room that each uses, where that is known'() {
    await ann.page.route(/v1\/instance\?/, async (route) => {
      const json = await (await route.fetch()).json();
      for (const one of json.snapshots) one.used_bytes = one.fewer ? 0 : 3 << 20;
      await route.fulfill({ json });
    });
    await ann.page.reload();
    await hasRows(2);
    assert.deepEqual([(await cells(0))[3], (await cells(1))[3]], ['–', '3\u00a0MiB']);
    await ann.page.unrouteAll({ behavior: 'wait' });
  },

  async 'a viewer sees the list, and no button'() {
    const vic = await User.open(browser, server);
    await vic.visit('#/instance/db');
    await vic.logIn(await server.token('vic', 'viewer'));
    await vic.sees(message, '.snapshots');
    assert.equal(await rows(vic).count(), 2);
    assert.equal(await vic.page.getByRole('button', { name: /snapshot|Go back|Delete/ }).count(), 0);
    vic.hadNoErrors();
    await vic.page.close();
  },

  async 'going back replaces the disks of the chosen snapshot, after its plan'() {
    const before = await files();
    await ann.press('Go back to snapshot.db-1');
    await ann.sees('snapshot.db-1', '.changes');
    await ann.sees('Interrupts 1 guest');
    await ann.audit('go-back');
    assert.deepEqual(await files(), before);
    const { options } = await approve('Go back to db-1');
    assert.deepEqual(options.asks, [{ action: 'restore', instance: 'instance.db', snapshot: 'snapshot.db-1' }]);
    await ann.sees(/restore.* done/, '.timeline');
    const after = await files();
    assert.deepEqual(Object.keys(before).filter((name) => before[name] !== after[name]), ['root', 'volume.data']);
  },

  async 'the chosen snapshot is deleted, after its plan'() {
    await ann.press('Delete snapshot.before_upgrade');
    await ann.sees('before_upgrade', '.changes');
    assert.equal((await recorded()).length, 2);
    await ann.press('Delete before_upgrade');
    await hasRows(1);
    assert.equal((await cells(0))[0], 'db-1');
    assert.deepEqual((await recorded()).map(({ address }) => address), ['snapshot.db-1']);
  },
};

test('snapshots', async (t) => {
  [browser, server] = await Promise.all([launch(t), Server.create(t)]);
  server.configure('spec_dir = "spec"\nsettings { auto_apply = "all" }');
  server.spec = fleet;
  await server.start();
  await until(async () => (await server.json('status')).instances[0].state === 'running');
  ann = await User.open(browser, server);
  await ann.visit('#/instance/db');
  await ann.logIn(await server.token('ann', 'operator'));
  for (const [name, run] of Object.entries(steps)) await t.test(name, () => run().then(() => ann.hadNoErrors()));
});
