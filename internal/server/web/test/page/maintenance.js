// Capacity, N+1, a roll and a fencing, on the page and in the metrics. Each step builds on the ones before.

import assert from 'node:assert/strict';
import test from 'node:test';

import { launch, User } from './browser.js';
import { Server, until } from './server.js';

const hostile = '<img src=x onerror=alert(1)>';

const fleet = (count) => `
  scheduler {
    ram_allocation_ratio = 1
    survive {}
  }
  zone "north" {}
  zone "south" {}
  host "kvm" {
    for_each = { kvm1 = "north", kvm2 = "north", kvm3 = "south" }
    name     = each.key
    uri      = "sim://\${each.key}"
    zone     = zone[each.value]
    capacity { ram = "17GiB" }
  }
  pool "vms" {
    path   = "/srv/vms"
    shared = true
  }
  flavor "small" {
    vcpus = 1
    ram   = "4GiB"
    disk  = "1GiB"
  }
  image "debian" { source = "https://images.example.org/debian-13.qcow2" }
  instance "web" {
    count  = ${count}
    flavor = flavor.small
    image  = image.debian
  }`;

let server, token, ann;

function apply(count) {
  server.spec = fleet(count);
  return server.run('-chdir=spec', 'apply', '-auto-approve');
}

const exported = (...lines) => until(async () => {
  const response = await fetch(`${server.url}metrics`, { headers: { Authorization: `Bearer ${token.secret}` } });
  const all = (await response.text()).split('\n');
  assert.deepEqual(lines.filter((line) => !all.includes(`novaplan_${line}`)), []);
  return true;
});

const steps = {
  async 'the capacity follows the fleet'() {
    await ann.follow('Capacity');
    await ann.sees('has no flavors');
    await apply(9);
    await ann.sees('N+1 isn’t assured for 3 of 3 hosts');
    await ann.sees('the loss of host kvm1');
    await exported('host_losses_not_absorbed 3');
    await ann.audit('capacity');
    await apply(3);
    await ann.sees('N+1 holds');
    await ann.sees('No automatic fencing of kvm', '.notice.warn');
    const firstRow = ann.page.locator('tbody tr:first-child td');
    await until(async () => (await firstRow.allTextContents()).join() === 'small,All zones,9,5,kvm1');
    await exported('host_losses_not_absorbed 0', 'flavor_room{flavor="small",zone=""} 9',
      'flavor_room_one_host_lost{flavor="small",zone=""} 5');
  },

  async 'a pool is chosen, and its name stays text'() {
    for (const [pool, text] of [[hostile, hostile], ['vms', 'disks in /srv/vms']]) {
      await ann.page.getByLabel('Pool').fill(pool);
      await ann.press('Count');
      await ann.sees(text);
      assert.equal(await ann.page.locator('main img').count(), 0);
    }
    ann.hadNoErrors(/404.*v1\/capacity/);
  },

  async 'a plan has the verdict'() {
    await ann.visit('#/block/web?count=4');
    await ann.sees('N+1 holds', '.plan');
  },

  async 'an instance has the recorded decision, and the present weighing'() {
    await ann.visit('#/instance/web[0]');
    await ann.sees(/When it was placed on kvm\d, 3 of 3 hosts could take it/);
    await ann.sees('(chosen)', '.plain');
    await ann.page.getByText('How it would be placed now').click();
    await ann.sees('If it were placed now');
    await ann.audit('decision');
  },

  async 'a host has its stage in a roll'() {
    await ann.visit('#/host/kvm1');
    await assert.rejects(server.run('roll', 'kvm1', '-auto-approve', '-run', 'false'));
    await ann.sees('In a roll: empty');
    await ann.sees('in a roll', '.tag');
    await exported('roll_hosts{stage="empty"} 1');
    await ann.audit('roll');
    await server.run('roll', '-abort', '-auto-approve');
    await ann.sees('open for new guests', '.tag');
    await exported('roll_hosts{stage="empty"} 0');
  },

  async 'a fence device that fails needs attention'() {
    server.spec = `${fleet(3).replace('capacity {', 'fence { agent = "fence_ipmilan" }\ncapacity {')}
      fencing { enabled = true }`;
    await server.run('-chdir=spec', 'apply', '-auto-approve');
    await ann.visit('#/');
    await ann.sees('A fence device of kvm3 fails');
    assert.doesNotMatch(await ann.page.content(), /Everything matches|All as wanted/);
    await exported('fencing_enabled 1', 'host_fenceable{host="kvm2"} 1', 'host_fenceable{host="kvm3"} 0',
      'host_fence_devices_failing{host="kvm3"} 1');
    assert.match(await server.run('status'), /^fence_ipmilan +kvm3 +1 +fails /m);
  },

  async 'a fenced host has its evidence'() {
    await server.run('fence', 'kvm2', '-auto-approve');
    await ann.sees('kvm2 is fenced');
    await ann.sees('novaplan unfence kvm2');
    await exported('attention{kind="fencing",severity="warning"} 1');
    await ann.visit('#/host/kvm2');
    await ann.sees('fence_ipmilan reports that the power is off');
    await ann.sees('No instance is left on it');
    await exported('host_fence_stage{host="kvm2",stage="fenced"} 1');
    await ann.audit('fenced');
    await server.run('unfence', 'kvm2', '-auto-approve', '-timeout', '0');
    await ann.sees(/returning|open for new guests/, '.tag');
  },

  async 'a hanging Ceph is the problem of a pool'() {
    server.spec = `${server.spec.replace('flavor = flavor.small', '$&\n pool = pool.vms')}
      pool "ceph" {
        type = "rbd"
        ceph {
          pool     = "vms"
          monitors = ["127.0.0.1"]
          user     = "novaplan"
          key      = "AAAA"
        }
      }`;
    await exported('host_unusable_pools{host="kvm1"} 0');
    await server.run('-chdir=spec', 'apply', '-auto-approve');
    await ann.visit('#/host/kvm1');
    await ann.sees('Pool rbd:vms isn’t usable');
    await exported('host_unusable_pools{host="kvm1"} 1');
  },
};

test('maintenance', async (t) => {
  const browser = await launch(t);
  server = await Server.create(t);
  await server.run('server', 'key', '-out', 'secrets.key');
  server.configure('secrets_key = "secrets.key"');
  await server.start({ NOVAPLAN_SIM_FAULTS: 'switch kvm3 lies; ceph rbd:vms hang' });
  token = await server.token('ann', 'viewer');
  ann = await User.open(browser, server);
  await ann.visit('#/');
  await ann.logIn(token);
  for (const [name, run] of Object.entries(steps)) await t.test(name, () => run().then(() => ann.hadNoErrors()));
});
