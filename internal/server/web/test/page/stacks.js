// A fleet with two tenants, as its admin and as one of the tenants see it.

import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server } from './server.js';

const hosts = `
  host "kvm1" { uri = "sim://canary1" }
  host "kvm2" { uri = "sim://canary2" }
  flavor "small" {
    vcpus = 1
    ram   = "512MiB"
    disk  = "5GiB"
  }
  image "debian" { source = "https://images.example.org/debian-13.qcow2" }
  network "lan" { bridge = "br0" }`;

const tenant = (name, count) => `
  novaplan { stack = "${name}" }
  instance "web" {
    count  = ${count}
    flavor = flavor.small
    image  = image.debian
    nic { network = network.lan }
  }`;

test('stacks', async (t) => {
  const browser = await launch(t);
  const server = await Server.create(t);
  server.configure();
  await server.start();
  for (const text of [hosts, tenant('shop', 1), tenant('canary', 1), tenant('shop', 2)]) {
    const folder = server.path(/stack = "(\w+)"/.exec(text)?.[1] ?? 'hosts');
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${folder}/main.np.hcl`, text);
    await server.run(`-chdir=${folder}`, 'apply', '-auto-approve');
  }
  const users = {
    admin: await server.token('ann', 'admin'),
    tenant: await server.json('token', 'create', '-name', 'bob', '-role', 'operator', '-stack', 'shop'),
  };
  for (const [who, token] of Object.entries(users)) {
    await t.test(who, async () => {
      const user = await User.open(browser, server);
      const sees = async (text) => {
        await user.sees(text);
        if (who === 'tenant') assert.doesNotMatch(await user.page.innerText('body'), /canary|NaN|undefined/);
      };
      await user.visit('#/');
      await user.logIn(token);
      await sees(who === 'admin' ? '3 instances on 2 hosts' : '2 instances in shop');
      await user.follow('shop/web-0');
      await sees(/Put there by/);
      await sees(/When it was placed on kvm/);
      await user.press('Reboot');
      await user.press('Reboot shop/web-0');
      await user.follow('Plan another count');
      await user.page.getByLabel('Count', { exact: true }).fill('3');
      await user.press('Show the plan');
      await sees(/of the stack shop/);
      await user.visit('#/spec');
      await sees(who === 'admin' ? 'All stacks' : 'Revision 4');
      await user.visit('#/history/4');
      await sees(/shop\/instance.web\[1\]/);
      await user.visit('#/rollback/2');
      await sees(/^Roll back/);
      for (const [view, text] of [['hosts', 'kvm2'], ['host/kvm1', 'open for new guests'], ['history', 'reboot'],
        ['operations', /shop\/web/], ['plans', 'No plan waits'], ['volumes', 'No volumes'], ['images', 'debian'],
        ['networks', who === 'admin' ? '3 instances' : '2 instances'], ['backups', 'no backup'], ['trash', 'is empty'],
        ['servers', who === 'admin' ? 'leader' : 'No such view']]) {
        await user.visit(`#/${view}`);
        await sees(text);
      }
      await user.visit('#/capacity');
      await sees(who === 'admin' ? 'One host lost' : 'No such view');
      assert.equal(await user.page.getByRole('link', { name: 'Capacity' }).count(), who === 'admin' ? 1 : 0);
      user.hadNoErrors();
    });
  }
});
