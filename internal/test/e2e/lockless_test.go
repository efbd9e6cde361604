//go:build lab

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestCutOffFromCeph evacuates a host that is only cut off, and lets it return once librbd's own blocklist entry has
// gone. Its guest still has a write to send. The record has come from a takeover.
func TestCutOffFromCeph(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, fmt.Sprintf(guardedGuest, "db", "pool = pool.ceph\nhost = host.kvm[\"1\"]\n"+
		`user_data = "#cloud-config"`))
	ceph := f.lab.Ceph("vms")
	f.write("ceph.np.hcl", ceph.Block("ceph"))
	f.doctorNamesCapabilities(ceph)
	f.write("more.np.hcl", "volume \"spare\" {\nsize = \"4MiB\"\npool = pool.ceph\n}\n")
	f.apply()
	f.write("snapshot.np.hcl", `snapshot "spare" { volume = volume.spare }`)
	f.apply()
	marker, db := f.marker("instance.db"), f.instance("instance.db")
	f.loseRecord()
	f.edit("instances.np.hcl", "host =", "# host =")
	f.apply()

	f.hurry()
	f.lab.Cut("kvm1")
	const modes, fenced = `contains(var.drain, each.key) ? "drain"`, `each.key == "1" ? "fenced"`
	f.edit("hosts.np.hcl", modes, fenced)
	f.apply().says("!!>")
	if now := f.marker("instance.db"); now != marker {
		t.Errorf("its disk was %s and is %s", marker, now)
	}
	f.run("stop", "-auto-approve", "instance.db").ok() // From here on, only the old copy could change the disk.
	root := "vms/" + regexp.MustCompile(`np-\S+-root-\d+\.img`).FindString(ceph.Run("rbd", "ls", "vms"))
	before := ceph.Run("rbd", "export", "--no-progress", root, "-")
	if boots := before[512]; boots != 2 {
		t.Errorf("the disk has seen %d boots", boots)
	}
	for _, entry := range regexp.MustCompile(`\S+:0/[1-9]\d*`).FindAllString(blocklistOf(ceph), -1) {
		ceph.Run("ceph", "osd", "blocklist", "rm", entry)
	}
	oldCopy := f.lab.Serial("kvm1", db.Domain)
	f.must(oldCopy.SkipToEnd())
	f.lab.Join("kvm1")
	f.until(func() bool { // Its write is refused, or it counts on.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := oldCopy.WaitTick(ctx)
		return err == nil || strings.Contains(f.lab.Virsh("kvm1", "domstate", "--reason", db.Domain), "I/O error")
	})
	f.edit("hosts.np.hcl", fenced, modes)
	f.run("apply", "-auto-approve", "-allow-partial").says("kvm1 is blocklisted", "stays blocklisted")
	if !strings.Contains(blocklistOf(ceph), f.lab.Host("kvm1").Address+":0/0") {
		t.Error("kvm1 was let in with its old copy")
	}
	f.lab.Virsh("kvm1", "destroy", db.Domain)
	f.run("takeover", "-auto-approve").ok() // The guest was frozen.
	f.apply()
	if ceph.Run("rbd", "export", "--no-progress", root, "-") != before {
		t.Error("the old copy has written to the disk")
	}
	f.edit("instances.np.hcl", "# host =", "host =")
	f.apply()
	f.run("start", "-auto-approve", "instance.db").ok()
	if now := f.marker("instance.db"); now != marker || f.instance("instance.db").HostName != "kvm1" {
		t.Errorf("back on kvm1, its disk is %s, and was %s", now, marker)
	}
}

// doctorNamesCapabilities runs doctor as a Ceph user who may only read, and as one who may do all that is needed.
func (f *fleet) doctorNamesCapabilities(ceph *labtest.Ceph) {
	reader := *ceph
	reader.User, reader.Key = "reader", strings.TrimSpace(ceph.Run("ceph", "auth", "get-or-create-key", "client.reader",
		"mon", "profile rbd", "osd", "profile rbd-read-only pool=vms"))
	f.write("ceph.np.hcl", reader.Block("ceph"))
	f.run("doctor").says("refuses the user a new image", "until its power is off", "osd 'profile rbd pool=vms'")
	f.write("ceph.np.hcl", ceph.Block("ceph"))
	f.run("doctor").says("this controller may change it")
}

func blocklistOf(ceph *labtest.Ceph) string { return ceph.Run("ceph", "osd", "blocklist", "ls") }

// loseRecord replaces the record by that of a takeover, which must have everything.
func (f *fleet) loseRecord() {
	f.t.Helper()
	f.must(os.RemoveAll(filepath.Join(f.dir, ".novaplan")))
	f.run("takeover", "-auto-approve").ok()
	f.settled()
}

// tellsCephFromHost lets Ceph hang, which fences nobody, and then cuts a host, which is switched off and blocklisted.
func (g *guarded) tellsCephFromHost() {
	ceph := g.lab.Ceph("vms")
	g.write("ceph.np.hcl", ceph.Block("ceph")+fmt.Sprintf(guardedGuest, "rbd", "pool = pool.ceph\nhost = host.kvm1"))
	g.apply()
	g.edit("ceph.np.hcl", "host =", "# host =")
	g.apply()
	g.markers["rbd"] = g.marker("instance.rbd")
	before := g.ticks("instance.rbd")
	ceph.Hang()
	for range 5 {
		g.run("plan")
		time.Sleep(fencePatience)
	}
	ceph.Resume()
	g.shows("kvm1", "up", "")
	g.spared("kvm1")
	g.ranOn(before)

	entry := g.lab.Host("kvm1").Address + ":0/0"
	g.lab.Cut("kvm1")
	if g.comesBack("rbd", "kvm1"); !strings.Contains(blocklistOf(ceph), entry) {
		g.t.Error("kvm1 is not blocklisted")
	}
	g.lab.Join("kvm1")
	if g.run("unfence", "-auto-approve", "kvm1").ok(); strings.Contains(blocklistOf(ceph), entry) {
		g.t.Error("kvm1 is still blocklisted")
	}
}

// onCephAndLUN has its root disk as Nova writes it.
const (
	novaSecret   = "457eb676-33da-42ec-9a8c-9293d545c337"
	lunPath      = "/dev/disk/by-id/wwn-0x6001405000000001"
	onCephAndLUN = `<domain type='qemu'><name>old</name><memory unit='MiB'>64</memory>
<os><type machine='q35'>hvm</type></os><features><acpi/></features><devices>
<disk type='network' device='disk'><driver name='qemu' type='raw' cache='writeback' discard='unmap'/>
<auth username='novaplan'><secret type='ceph' uuid='` + novaSecret + `'/></auth>
<source protocol='rbd' name='vms/old_disk'><host name='%s' port='6789'/></source><target dev='vda' bus='virtio'/></disk>
<disk type='block' device='disk'><driver name='qemu' type='raw' cache='none'/>
<source dev='` + lunPath + `'/><target dev='vdb' bus='virtio'/></disk>
<serial type='pty'><log file='/var/log/libvirt/qemu/old-serial0.log' append='on'/></serial></devices></domain>`
)

// mapLUN gives hosts a new loop device under lunPath.
func (f *fleet) mapLUN(content string) (to func(host string)) {
	file := filepath.Join(f.t.TempDir(), "lun")
	f.must(os.WriteFile(file, []byte(strings.Repeat(content, 1<<20)), 0o600))
	out, err := exec.Command("losetup", "--find", "--show", file).Output()
	f.must(err)
	loop := strings.TrimSpace(string(out))
	f.t.Cleanup(func() { _ = exec.Command("losetup", "--detach", loop).Run() })
	numbers, err := os.ReadFile("/sys/block/" + filepath.Base(loop) + "/dev")
	f.must(err)
	return func(host string) {
		f.lab.Exec(host, "sh", "-ec", `mkdir -p "${0%/*}"; rm -f "$0"; mknod "$0" b $1`, lunPath,
			strings.Replace(string(numbers), ":", " ", 1))
	}
}

func TestAdoptOnCephAndLUN(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, "")
	ceph, mapLUN := f.lab.Ceph("vms"), f.mapLUN("a")
	ceph.Run("rbd", "import", f.image+".raw", "vms/old_disk")
	f.write("secret.xml", "<secret><uuid>"+novaSecret+"</uuid><usage type='ceph'><name>nova</name></usage></secret>")
	f.write("novaplan.key", ceph.Key)
	f.write("old.xml", fmt.Sprintf(onCephAndLUN, f.lab.Gateway))
	for _, h := range f.lab.Hosts {
		f.lab.Virsh(h.Name, "secret-define", filepath.Join(f.dir, "secret.xml"))
		f.lab.Virsh(h.Name, "secret-set-value", novaSecret, "--file", filepath.Join(f.dir, "novaplan.key"))
	}
	mapLUN("kvm1")
	f.lab.Virsh("kvm1", "pool-define-as", "nova", "rbd", "--source-name", "volumes", "--source-host", f.lab.Gateway)
	f.lab.Virsh("kvm1", "define", filepath.Join(f.dir, "old.xml"))
	f.lab.Virsh("kvm1", "start", "old")
	f.run("adopt", "kvm1").ok().says("pool.vms is only drafted", "pool.volumes is only drafted")
	f.apply()
	marker, ticks := f.marker("instance.old"), f.ticks("instance.old")

	f.drain("1")
	f.run("plan").exits(1).says("doesn't see the block device")
	f.mapLUN("b")("kvm2")
	f.run("plan").exits(1).says("has another block device")
	mapLUN("kvm2")
	f.apply()
	f.ranOn(ticks)
	f.run("stop", "-auto-approve", "instance.old").ok()
	f.drain("2")
	f.apply()

	f.editMatch(regexp.MustCompile(`(?s)# pool "vms" .*?\n# }`), func(draft string) string {
		return strings.ReplaceAll(draft, "# ", "")
	})
	f.lab.Virsh("kvm1", "detach-disk", "old", "vdb", "--config")
	f.apply()
	f.run("start", "-auto-approve", "instance.old").ok()
	f.editSpec(`adopt \{`, "pool = pool.local\nadopt {")
	f.apply()
	f.settled()
	f.run("reboot", "-auto-approve", "instance.old").ok()
	if now := f.marker("instance.old"); now != marker {
		t.Errorf("its disk was %s and is %s", marker, now)
	}
	f.run("trash").ok().says("instance.old")
}
