//go:build lab

package kvm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
)

// TestKVMVolumeGroups has the group san on the hosts' LUN, and a group own on each. kvm1 serves the leases.
func TestKVMVolumeGroups(t *testing.T) {
	tier.Of(t, tier.Manual)
	runChecks(t, "-lvm", []check{
		{"lvm-groups", makeGroups}, {"lvm-unsafe", unsafeGroups}, {"lvm-sanlock", leaseGroups},
		{"lvm-driver", sharedGroupDriver}, {"lvm-conformance", groupsConform}, {"lvm-create", createInGroups},
		{"lvm-copies", copiesOnGroup},
		{"lvm-twice", secondStart}, {"lvm-adopt", adoptOnVolume}, {"lvm-drain", drainGroups}, {"lvm-grow", growVolume},
		{"lvm-move", moveThroughDirectory}, {"lvm-kill", killInMidFill}, {"lvm-dead", deadManager},
		{"lvm-back", managerReturns}, {"lvm-steps", killsInGroups}, {"lvm-empty", emptyGroups},
		{"lvm-quickstart", quickstartOverISCSI}, {"lvm-examples", examplesOnGroup},
	})
}

const groupFleet = `
novaplan { fleet = "groups" }
fencing {
  enabled = false
  leases  = "/srv/vms/leases"
}
pool "dir" { path = "/var/lib/libvirt/images" }
pool "own" {
  type         = "logical"
  volume_group = "own"
}
pool "san" {
  type         = "logical"
  volume_group = "san"
  shared       = true
}
image "counter" { source = "counter.qcow2" }
flavor "tiny" {
  vcpus = 1
  ram   = "64MiB"
  disk  = "32MiB"
}
`

const app, old = "instance.app", "instance.old" // in the local group, and adopted; db is in the shared one

// target reaches a host's libvirt through the lab's shared login, because each new one costs an emulated host seconds.
func (f fleet) target(host string) hypervisor.Target {
	return hypervisor.Target{
		Name: host, URI: "qemu+unix:///system?socket=" + f.dir + "/" + host + ".sock",
		PeerURI: "qemu+ssh://root@" + host + "/system",
	}
}

// attachGroups prepares a host that has just booted.
func (f fleet) attachGroups(host string) {
	f.Helper()
	f.on(host, "losetup /dev/loop7 /srv/own.img")
	os.Remove(f.dir + "/" + host + ".sock")
	f.output(f.machines("exec", host, "-O", "forward", "-L", f.dir+"/"+host+".sock:/run/libvirt/libvirt-sock"))
}

func (f fleet) setGroupModes(modes ...string) {
	text := groupFleet
	for i, mode := range modes {
		t := f.target(hosts[i])
		text += fmt.Sprintf("host %q {\nuri = %q\npeer_uri = %q\nmode = %q\n}\n", t.Name, t.URI, t.PeerURI, mode)
	}
	f.write("fleet.np.hcl", text)
}

func (f fleet) edit(name, text, replacement string) {
	f.Helper()
	f.want(f.read(f.path(name)), text)
	f.write(name, strings.Replace(f.read(f.path(name)), text, replacement, 1))
}

// refused runs novaplan, which must fail, and returns all that it prints as one line.
func (f fleet) refused(args ...string) string {
	f.Helper()
	out, err := f.command(args...).CombinedOutput()
	if f.Logf("%s", out); err == nil {
		f.Fatal("this should have been refused")
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// makeGroups fills the disks with an earlier guest's data first.
func makeGroups(f fleet) {
	f.output(exec.Command("qemu-io", "-f", "raw", "-c", "write -P 0xee 0 1G", f.dir+"/lun"))
	f.on("kvm1", "vgcreate san /dev/vdb")
	for _, host := range hosts {
		f.on(host, "truncate -s 4G /srv/own.img; qemu-io -f raw -c 'write -P 0xee 0 128M' /srv/own.img")
		f.attachGroups(host)
		f.on(host, "pvscan --cache; vgcreate own /dev/loop7; lvcreate -n operator -L 4m own")
	}
	f.on("kvm2", "virsh pool-define-as theirs logical --source-name own; virsh pool-start theirs")
	f.exportPool()
	f.on("kvm2", "mkdir -p /srv/vms/leases; echo 'kvm1:/srv/export /srv/vms nfs4 defaults 0 0' >>/etc/fstab")
	f.write("counter.qcow2", f.read(labtest.SlowCounterImage(f.T)))
	f.output(exec.Command("qemu-io", "-c", "write -P 0x11 4M 1M", f.path("counter.qcow2")))
}

func unsafeGroups(f fleet) {
	f.setGroupModes("active", "active")
	f.setCounter("db", "pool = pool.san")
	f.on("kvm2", "lvchange -an own/operator")
	f.want(f.refused("plan"), "leases aren't established", "libvirt keeps no leases there")
	f.edit("fleet.np.hcl", "shared       = true", "")
	f.want(f.refused("plan"), "kvm2 has the same volume group, which isn't declared as shared")
	// Plans have left the operator's volumes as they were, and have used the operator's pool.
	f.on("kvm1", "test -b /dev/own/operator")
	f.on("kvm2", "test ! -e /dev/own/operator; ! virsh pool-info np-lvm-own")
}

func leaseGroups(f fleet) {
	for i, host := range hosts {
		_, commands, _ := strings.Cut(distro.Host{}.SetUpLeases("/srv/vms/leases", i+1), "\n") // It is installed.
		f.on(host, commands+"\nsystemctl restart libvirtd; virsh list; sync")
	}
}

// diskOf returns the path of a guest's disk with an index.
func (f fleet) diskOf(in wire.Instance, index int) string {
	f.Helper()
	disks := strings.Fields(f.on(in.HostName, "virsh domblklist "+in.Domain+" | grep -o '/.*' | grep -v config"))
	return disks[index]
}

// wantContent compares a guest's root disk with the image, the zeros around it, and the pattern that mark has written
// for this guest. It also waits until the guest, in its given boot, writes to that disk.
func (f fleet) wantContent(in wire.Instance, host, pool string, boots int) {
	f.Helper()
	disk := f.diskOf(in, 0)
	f.want(in.HostName+" "+in.State+" "+disk, host+" running "+pool+"/")
	f.wantPattern(host, disk, in.Name[0])
	f.on(host, fmt.Sprintf(`io() { qemu-io -rU -t none "$@" %s; }
		count() { io -c 'read -v 512 16' | grep -m1 ^00000200; }
		was=$(count); while [ "$(count)" = "$was" ]; do sleep 4; done; io -c 'read -P %d 512 1'`, disk, boots))
}

// wantPattern compares all of a root disk but the two sectors that the counter uses.
func (f fleet) wantPattern(host, disk string, pattern byte) {
	f.Helper()
	f.on(host, fmt.Sprintf(`qemu-io -rU -t none -c 'read -P 0 1k 4095k' -c 'read -P 0x11 4M 1M' -c 'read -P 0 5M 11M' \
		-c 'read -P %d 16M 1M' -c 'read -P 0 17M 15M' %s`, pattern, disk))
}

// mark writes to a part of a guest's logical volume that the guest leaves alone.
func (f fleet) mark(in wire.Instance, disk string) {
	f.Helper()
	f.writePattern(in.HostName, disk, in.Name[0])
}

func (f fleet) writePattern(host, disk string, pattern byte) {
	f.Helper()
	f.on(host, fmt.Sprintf(`head -c 1M /dev/zero | tr '\0' %c | dd of=%s bs=1M seek=16 iflag=fullblock conv=fsync`,
		pattern, disk))
}

// createInGroups makes kvm2 the shared group's manager.
func createInGroups(f fleet) {
	f.setGroupModes("active", "active")
	f.setCounter("db", "pool = pool.san", "host = host.kvm2")
	f.setCounter("app", "pool = pool.own", "host = host.kvm2")
	f.apply()
	all := f.instances()
	for address, pool := range map[string]string{db: "/dev/san", app: "/dev/own"} {
		f.wantConfinedKVM(all[address])
		f.mark(all[address], f.diskOf(all[address], 0))
		f.wantContent(all[address], "kvm2", pool, 1)
	}
	f.want(f.run("events", "host.kvm2"), "manages pool /dev/san")
}

const handMade = `<domain type="kvm"><name>old</name><uuid>` + oldUUID + `</uuid><memory unit="MiB">64</memory>
<os><type>hvm</type></os><features><acpi/></features><devices><controller type="usb" model="none"/>
<disk type="block"><driver type="raw" cache="none"/><source dev="%s"/><target dev="vda"/></disk></devices></domain>`

const oldUUID = "09fff648-4a55-40bc-9f91-11100d62a307"

func secondStart(f fleet) {
	f.want(f.on("kvm1", fmt.Sprintf("vgchange -aly san; echo '"+handMade+"' >old.xml; ! virsh create old.xml 2>&1",
		f.diskOf(f.instances()[db], 0))), "Failed to acquire lock")
}

func adoptOnVolume(f fleet) {
	f.send(f.path("counter.qcow2"), "kvm2", "counter.qcow2")
	f.on("kvm2", fmt.Sprintf(`lvcreate -yn old -L 32m san; blkdiscard -fz /dev/san/old
		qemu-img convert -nO raw counter.qcow2 /dev/san/old
		echo '`+handMade+`' >old.xml; virsh define old.xml; virsh start old`, "/dev/san/old"))
	f.mark(wire.Instance{Name: "old", HostName: "kvm2"}, "/dev/san/old")
	f.write("old.np.hcl", "instance \"old\" {\nadopt { uuid = \""+oldUUID+"\" }\nflavor = flavor.tiny\n}\n")
	f.apply()
}

func drainGroups(f fleet) {
	f.setCounter("db", "pool = pool.san")
	f.setCounter("app", "pool = pool.own")
	f.setGroupModes("active", "drain")
	f.apply()
	all := f.instances()
	for address, pool := range map[string]string{db: "/dev/san", old: "/dev/san", app: "/dev/own"} {
		f.wantContent(all[address], "kvm1", pool, 1)
	}
	f.setGroupModes("active", "active")
	f.must(errors.Join(os.Remove(f.path("old.np.hcl")), os.Remove(f.path("app.np.hcl"))))
	f.apply()
}

// growVolume follows the plan's advice, for a guest that doesn't run on the manager.
func growVolume(f fleet) {
	f.write("volume.np.hcl", "volume \"data\" {\n  size = \"16MiB\"\n  pool = pool.san\n}\n")
	f.setCounter("db", "pool = pool.san", "attach { volume = volume.data }")
	f.apply()
	in := f.instances()[db]
	disk := f.diskOf(in, 1)
	f.edit("volume.np.hcl", "16MiB", "32MiB")
	advice := f.refused("plan")
	f.want(advice, "kvm2", "lvchange --refresh")
	f.on("kvm2", regexp.MustCompile(`old=.*?blkdiscard .*?\.img`).FindString(advice))
	f.want(f.refused("apply", "-auto-approve"), "--refresh")
	f.on("kvm1", "lvchange --refresh "+disk)
	f.apply()
	f.on("kvm1", "qemu-io -rU -t none -f raw -c 'read -P 0 0 32M' "+disk)
	f.on("kvm1", "virsh domblkinfo "+in.Domain+" "+disk+" | grep 'Capacity: *33554432'")
}

func moveThroughDirectory(f fleet) {
	f.edit("db.np.hcl", "pool.san", "pool.dir")
	f.apply()
	f.want(f.diskOf(f.instances()[db], 0), "/var/lib/libvirt/images/")
	f.edit("db.np.hcl", "pool.dir", "pool.san")
	f.apply()
	f.wantContent(f.instances()[db], "kvm1", "/dev/san", 1)
}

// killInMidFill kills the controller while the first write to a new volume waits. The host throttles it.
func killInMidFill(f fleet) {
	const throttle = "systemctl set-property --runtime machine.slice IOWriteBandwidthMax="
	f.setCounter("new", "pool = pool.san", "host = host.kvm2")
	f.on("kvm2", throttle+"'/dev/vdb 100K'; ls -d /dev/null /dev/san/* >/run/volumes || :")
	apply := f.command("apply", "-auto-approve")
	apply.Stdout, apply.Stderr = f.Output(), f.Output()
	f.must(apply.Start())
	disk := f.on("kvm2", `until v=$(ls /dev/san/*root* | grep -vFf /run/volumes); do sleep 2; done
		until grep -q "^$(stat -Lc %Hr:%Lr $v) .*wios=[1-9]" /sys/fs/cgroup/machine.slice/io.stat; do sleep 1; done; echo $v`)
	f.must(apply.Process.Kill())
	apply.Wait()
	f.want(f.on("kvm1", "vgchange -aly san; ! qemu-io -r -t none -f raw -c 'read -P 0x11 4M 1M' -c 'read -P 0 5M 27M' "+disk),
		"verification failed")
	f.on("kvm2", throttle)
	f.apply()
	in := f.instances()["instance.new"]
	f.mark(in, f.diskOf(in, 0))
	f.wantContent(in, "kvm2", "/dev/san", 1)
}

// deadManager cuts the manager's power. The evacuation needs no change of the group.
func deadManager(f fleet) {
	const version = "vgs --noheadings -o vg_seqno san"
	f.setCounter("new", "pool = pool.san")
	f.apply()
	before := f.on("kvm1", version)
	f.output(f.machines("power-off", "kvm2"))
	f.setGroupModes("active", "fenced")
	f.apply()
	f.wantContent(f.instances()["instance.new"], "kvm1", "/dev/san", 2)
	if now := f.on("kvm1", version); now != before {
		f.Errorf("the group's metadata went from version %s to %s", before, now)
	}
	f.write("more.np.hcl", "volume \"more\" {\n  size = \"4MiB\"\n  pool = pool.san\n}\n")
	f.apply()
	f.want(f.run("events", "host.kvm1"), "manages pool /dev/san")
}

func managerReturns(f fleet) {
	f.output(f.machines("up"))
	f.attachGroups("kvm2")
	f.on("kvm2", "virsh pool-start theirs")
	f.setGroupModes("active", "active")
	f.apply()
	f.run("doctor")
	for _, name := range []string{"db", "new", "more", "volume"} {
		f.must(os.Remove(f.path(name + ".np.hcl")))
	}
	f.apply()
}

func emptyGroups(f fleet) {
	f.run("trash", "purge", "-all", "-confirm", "groups")
	for _, host := range hosts {
		if left := f.on(host, "vgck; lvs --noheadings -o name"); left != "operator" {
			f.Errorf("%s has %s", host, left)
		}
	}
}

// examplesOnGroup runs the scripts of examples/operations. They empty the hosts, so this check comes last.
func examplesOnGroup(f fleet) {
	scripts, err := filepath.Glob(f.repo + "/examples/operations/[a-z]*")
	f.must(err)
	for _, script := range slices.DeleteFunc(scripts, func(s string) bool { return filepath.Base(s) == "lib" }) {
		f.Run(filepath.Base(script), func(t *testing.T) {
			cmd := f.machines("run", script, "-lab", "-lvm")
			cmd.Env = slices.Concat(os.Environ(), f.env, []string{
				"NOVAPLAN=" + f.dir + "/package/usr/bin/novaplan", "MACHINES=" + f.dir,
				"NOVAPLAN_EXAMPLE_HOSTS=" + f.repo + "/internal/test/e2e/kvm/testdata/example-hosts.sh",
			})
			cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
			if err := cmd.Run(); err != nil {
				t.Error(err)
			}
		})
	}
}
