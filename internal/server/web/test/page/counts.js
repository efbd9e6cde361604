// What is found, counted and named is what it says. Each step builds on the ones before.

import assert from 'node:assert/strict';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server, until } from './server.js';

const longName = 'a-guest-with-a-name-that-is-far-too-long-for-a-phone';

const guest = (name, host, extra = '') => `
instance "${name}" {
  flavor = flavor.small
  image  = image.debian
  host   = host.${host}
  ${extra}
}`;

const nic = (ip) => `nic {\n network = network.lan\n fixed_ip = "${ip}"\n}\n`;

const fleet = `
host "kvm1" { uri = "sim://kvm1" }
host "kvm2" { uri = "sim://kvm2" }
pool "vms" { path = "/srv/vms" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "1GiB"
}
image "debian" { source = "https://images.example.org/debian-13.qcow2" }
network "lan" {
  bridge = "br0"
  cidr   = "10.20.0.0/24"
}` + guest('app', 'kvm1', nic('10.20.0.45') + nic('10.20.0.36')) + guest('db', 'kvm1', nic('10.20.0.4')) +
  guest('ledger', 'kvm1', 'locked = "audit"') + guest(longName, 'kvm2');

let server, ann;

const states = async () => Object.fromEntries((await server.json('status')).instances.map((i) => [i.name, i.state]));

const steps = {
  async 'an address leads to its guest, and not to one whose address begins alike'() {
    await ann.sees('4 instances');
    await ann.page.getByLabel('Search instances').fill('ip:"10.20.0.36"');
    assert.deepEqual(await ann.page.locator('.tbody .c-name').allTextContents(), ['app']);
    await ann.page.getByLabel('Search instances').fill('10.20.0.4');
    await ann.sees('2 matches');
    await ann.keys('Enter');
    await ann.sees('db', 'h1');
    await ann.visit('#/hosts');
    await ann.keys('Control+k', ...'10.20.0.4', 'Enter');
    await ann.sees('db', 'h1');
  },

  async 'a locked guest among three is not counted'() {
    await ann.visit('#/?q=host:kvm1');
    await ann.page.getByLabel('Select all that are listed').check();
    await ann.sees('3 selected');
    await ann.press('Stop');
    await ann.sees('audit', '.notice');
    await ann.press('Stop 2 guests');
    await until(async () => Object.values(await states()).filter((state) => state === 'stopped').length === 2);
    assert.equal((await states()).ledger, 'running');
  },

  async 'a rename and a resume keep their names up to the history'() {
    await ann.visit(`#/instance/${longName}`);
    const before = server.spec;
    server.spec = before.replace('host   = host.kvm2', '$&\n state = "suspended"');
    await ann.sees('suspend done', '.timeline');
    server.spec = `${before.replace('"db"', '"store"')}\nmoved {\n from = instance.db\n to = instance.store\n}\n`;
    await ann.sees('resume done', '.timeline');
    await ann.visit('#/instance/store');
    await ann.sees('rename done', '.timeline');
    await ann.follow(/^Operations/);
    await ann.sees(/resume 1/i);
    await ann.sees(/rename 1/i);
  },

  async 'a long name leaves a panel its button on a phone'() {
    await ann.visit(`#/instance/${longName}`);
    await ann.press('Resize');
    const close = ann.page.locator('.panel > header .quiet');
    const [wide, { height }] = [ann.page.viewportSize(), await close.boundingBox()];
    await ann.page.setViewportSize({ width: 360, height: 740 });
    assert.ok((await close.boundingBox()).height < 1.5 * height);
    await ann.page.setViewportSize(wide);
  },

  async 'a host says why its drain is blocked'() {
    const before = server.spec;
    server.spec = before.replace('{ uri = "sim://kvm2" }', '{\n uri = "sim://kvm2"\n mode = "drain"\n}');
    await ann.visit('#/host/kvm2');
    await ann.sees(/pinned/, '.needs');
    server.spec = before;
    await ann.sees('open for new guests', '.tag');
  },

  async 'the stop of a guest on a silent host promises nothing'() {
    await server.stop();
    await server.start({ NOVAPLAN_SIM_FAULTS: 'down kvm2' });
    await ann.visit(`#/instance/${longName}`);
    await ann.page.reload();
    await ann.press('Stop');
    await ann.sees('may still run', '.decide');
    assert.doesNotMatch(await ann.page.innerText('.decide'), /No guest is interrupted/);
    ann.hadNoErrors(/v1\//);
  },
};

test('counts', async (t) => {
  const browser = await launch(t);
  server = await Server.create(t);
  server.configure('spec_dir = "spec"\nsettings {\n auto_apply = "all"\n max_percent = 100\n}');
  server.spec = fleet;
  await server.start();
  ann = await User.open(browser, server);
  await ann.visit('#/');
  await ann.logIn(await server.token('ann', 'operator'));
  for (const [name, run] of Object.entries(steps)) await t.test(name, () => run().then(() => ann.hadNoErrors()));
});
