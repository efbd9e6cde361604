//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const pinned = `
instance "local" {
  flavor           = flavor.uefi
  image            = image.uefi
  pool             = pool.local
  host             = host.kvm["1"]
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`

const fromSnapshot = `
snapshot "golden" { instance = instance.local }

flavor "scratch" {
  vcpus     = 1
  ram       = "192MiB"
  disk      = "128MiB"
  ephemeral = "32MiB"
}

instance "copy" {
  state            = "running"
  flavor           = flavor.scratch
  image            = snapshot.golden
  user_data        = <<-EOT
    #!/bin/sh
    for disk in /sys/block/vd*; do
      [ "$(cat $disk/serial)" = ephemeral0 ] || continue
      was=$(head -c 16 /dev/$(basename $disk) | tr -dc a-z)
      hostname | dd of=/dev/$(basename $disk) conv=notrunc,fsync 2>/dev/null
      echo "its scratch disk was $${was:-blank}"
    done
    /lib/agent &
  EOT
  pool             = pool.local
  host             = host.kvm["2"]
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`

// TestSnapshots snapshots a running guest and boots a second guest from the snapshot on another host. The second
// continues the first one's boot count.
func TestSnapshots(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	f := newLinuxFleet(t, 2, pinned)
	f.uefi()
	f.apply()
	before := f.ticks(onLocal)
	f.write("snapshots.np.hcl", fromSnapshot)
	f.apply()
	f.ranOn(before)
	const copied = "instance.copy"
	if got := f.ticks(copied)[copied]; got.Boots != before[onLocal].Boots+1 {
		t.Errorf("it says that its disk booted %d times, and it was copied from one that had %d times",
			got.Boots, before[onLocal].Boots)
	}
	if host := f.instance(copied).HostName; host != "kvm2" {
		t.Errorf("the copy runs on %s", host)
	}
	if list := f.run("snapshot", "list", "-o", "wide").ok().stdout; !strings.Contains(list, "snapshot.golden") ||
		!strings.Contains(list, "as after a power cut") {
		t.Errorf("the list says:\n%s", list)
	}
	f.settled()
	f.freezes(copied)
	f.snapshotsWhatIsOff()
	f.shelves(copied)
}

// freezes snapshots a guest that has an agent. Its file systems are frozen while the copy starts, then thawed.
func (f *fleet) freezes(address string) {
	f.t.Helper()
	in := f.instance(address)
	for tries := 0; ; tries++ {
		_, err := f.lab.TryVirsh(in.HostName, "qemu-agent-command", in.Domain, `{"execute":"guest-ping"}`)
		if err == nil {
			break
		}
		if tries == 30 {
			f.t.Fatalf("the agent doesn't answer: %v\n%s", err, f.lastWords(address))
		}
		f.ticks(address) // about a second
	}
	before, serial := f.ticks(address), f.serial(address)
	f.run("snapshot", "-name", "frozen", address).ok()
	f.hears(serial, `agent: freeze`)
	f.hears(serial, `agent: thaw`)
	if list := f.run("snapshot", "list", "-o", "wide").ok().stdout; !regexp.MustCompile(
		`snapshot\.frozen .*file systems frozen`).MatchString(list) {
		f.t.Errorf("the list says:\n%s", list)
	}
	f.run("snapshot", "delete", "frozen").ok()
	f.run(emptyTrash...).ok()
	f.ranOn(before)
}

// snapshotsWhatIsOff stops the first guest: a snapshot of it then has all that is on its disk.
func (f *fleet) snapshotsWhatIsOff() {
	f.t.Helper()
	f.edit("instances.np.hcl", `instance "local" {`, "instance \"local\" {\n  state = \"stopped\"")
	f.apply()
	f.run("snapshot", "-name", "still", onLocal).ok()
	f.run("snapshot", "list", "-o", "wide").ok().says("guest off")
	made := f.status().Snapshots
	i := slices.IndexFunc(made, func(s wire.DiskSnapshot) bool { return s.Address == "snapshot.still" })
	disk := regexp.MustCompile(`vda +(\S+)`).FindStringSubmatch(
		f.lab.Virsh("kvm1", "domblklist", f.instance(onLocal).Domain))
	if i < 0 || disk == nil {
		f.t.Fatalf("snapshots %+v, disk %q", made, disk)
	}
	if out, err := f.lab.Do(f.t.Context(), "exec", "kvm1", "qemu-img", "compare", disk[1], made[i].Path); err != nil {
		f.t.Errorf("the snapshot isn't what the disk holds: %v %s", err, out)
	}
}

// shelves shelves a running guest and unshelves it on another host with its identity and data intact.
func (f *fleet) shelves(address string) {
	f.t.Helper()
	before, disk, boots := f.instance(address), f.marker(address), f.ticks(address)[address].Boots
	f.hears(f.log(address), `firmware: uefi`) // the snapshot inherits the image's firmware
	f.hears(f.log(address), `its scratch disk was blank`)
	f.edit("snapshots.np.hcl", `"running"`, `"shelved"`)
	f.run("plan").ok().says("images in "+f.lab.Shared.Inside, "INTERRUPTS 1 guest")
	f.apply()
	f.settled()
	if now := f.instance(address); now.State != "shelved" || now.HostName != "" {
		f.t.Errorf("it is %+v", now)
	}
	left := func(lines []string) []string {
		return slices.DeleteFunc(lines, func(line string) bool {
			return !strings.Contains(line, before.UUID[:8]) || strings.HasPrefix(line, "shared ") ||
				strings.Contains(line, "-snapshot-")
		})
	}
	same(f, "of what is shelved", left(append(f.domains(), f.files()...)), nil)
	f.losesRecord()

	f.edit("snapshots.np.hcl", `"shelved"`, `"running"`)
	f.edit("snapshots.np.hcl", `host.kvm["2"]`, `host.kvm["1"]`)
	f.apply()
	f.hears(f.log(address), `its scratch disk was copy`)
	now := f.instance(address)
	if now.HostName != "kvm1" || now.UUID != before.UUID || !slices.Equal(now.NICs, before.NICs) {
		f.t.Errorf("it was %+v and is %+v", before, now)
	}
	if again, n := f.marker(address), f.ticks(address)[address].Boots; again != disk || n != boots+1 {
		f.t.Errorf("its disk was %s after %d boots, and is %s after %d", disk, boots, again, n)
	}
	f.settled()
}

// losesRecord loses the record while an instance is shelved: a takeover finds it again, and the snapshots.
func (f *fleet) losesRecord() {
	f.t.Helper()
	before := f.status()
	if err := os.RemoveAll(filepath.Join(f.dir, ".novaplan")); err != nil {
		f.t.Fatal(err)
	}
	f.run("takeover", "-auto-approve").ok().says("Taken over")
	now := f.status()
	for i, in := range before.Instances {
		if is := now.Instances[i]; is.UUID != in.UUID || is.State != in.State || !slices.Equal(is.NICs, in.NICs) {
			f.t.Errorf("it was %+v and is found as %+v", in, is)
		}
	}
	for i, s := range before.Snapshots {
		if len(now.Snapshots) != len(before.Snapshots) || now.Snapshots[i].Path != s.Path ||
			now.Snapshots[i].How != s.How {
			f.t.Errorf("there were snapshots %+v and are %+v", before.Snapshots, now.Snapshots)
		}
	}
	f.settled()
}
