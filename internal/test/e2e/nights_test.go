//go:build lab

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	weekSystemDisk = "var=48M"
	weekData       = 50 << 20 // in each guest's volume
	weekChange     = weekData / 50
	weekOverhead   = 4 << 20 // for a backup's calls, tables and firmware, and what Linux writes
	weekImage      = 32 << 20
)

const weekPools = `
pool "nfs" {
  path   = "/srv/shared/disks"
  shared = true
}
pool "nas" {
  path   = "/srv/shared/backups"
  shared = true
}
`

const weekBlocks = `
volume "%[1]s" {
  size = "1GiB"
  pool = pool.%[2]s # volume
}
instance "%[1]s" {
  %[3]s
  pool             = pool.%[2]s # instance
  shutdown_timeout = "1s"
  attach { volume = volume.%[1]s }
  # backup
}
`

type weekGuest struct {
	name           string
	onCeph, toPool bool
}

func (g weekGuest) address() string { return "instance." + g.name }

// The first guest is the one with UEFI and a TPM.
var weekGuests = []weekGuest{{"desktop", true, false}, {"db", true, true}, {"web", false, false}, {"mail", false, true}}

// week is a fleet whose controller has a link of its own. All volumes get the same writes as the file expected.
type week struct {
	*fleet
	expected string
}

// TestWeekOfNights backs up guests in Ceph and in a directory, to a folder and into a pool, on hosts whose own disks
// can't hold any of them. Then their host and the Ceph pool are lost.
func TestWeekOfNights(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	w, desktop, secret := newWeek(t), weekGuests[0].address(), rand.Text()
	w.awaitBoot(desktop)
	w.installBootEntry(desktop)
	w.askTPM(desktop, nvDefine+fmt.Sprintf("%04x", len(secret)), "")
	w.writeRandom(0, weekData)
	for night := 1; night <= 7; night++ {
		switch night {
		case 4:
			w.drain("1")
			w.apply()
			w.drain()
			w.apply()
		case 7: // Only the last backup has the secret.
			w.askTPM(desktop, nvWrite+fmt.Sprintf("%04x%x0000", len(secret), secret), "")
		}
		w.writeRandom(night*6<<20, weekChange)
		w.writeAll(fmt.Sprintf("write -z -u %dM 128k", night))
		for _, g := range weekGuests {
			w.backUp(g, night)
		}
	}
	w.run("backup", "verify").ok()

	w.loseHostAndCeph()
	for _, g := range weekGuests {
		w.run("restore", "-auto-approve", g.address()).ok()
		disks := w.disksOf(g.address())
		w.lab.Exec("kvm1", "qemu-img", "compare", "-U", w.expected, disks[slices.Max(slices.Collect(maps.Keys(disks)))])
	}
	for _, g := range weekGuests {
		w.awaitBoot(g.address())
	}
	w.answer([]string{desktop}, mountVariables+"xxd -p /mnt/BootCurrent-*", "060000000001")
	w.askTPM(desktop, nvRead+fmt.Sprintf("%04x0000", len(secret)), hex.EncodeToString([]byte(secret)))
}

func newWeek(t *testing.T) week {
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", weekSystemDisk), labtest.Traits("kvm2", weekSystemDisk))
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir(), image: lab.CounterImage()}
	f.via, f.patience = lab.Machine("ctl", 200).CommandPrefix(), 10*time.Minute
	f.use("e2e", "12", weekPools)
	f.useCeph("hosts.np.hcl", "vms")
	f.uefi()
	f.edit("uefi.np.hcl", "vcpus = 1", "vcpus = 1\n"+`extra_specs = { "hw:tpm_version" = "2.0" }`)
	kind := "flavor = flavor.uefi\nimage = image.uefi"
	for _, g := range weekGuests {
		pool := map[bool]string{true: "shared", false: "nfs"}[g.onCeph]
		f.write(g.name+".np.hcl", fmt.Sprintf(weekBlocks, g.name, pool, kind))
		kind = "flavor = flavor.tiny\nimage = image.linux"
	}
	lab.Exec("kvm1", "sh", "-ec", "cd /srv/shared; mkdir disks backups; truncate -s 1G expected")
	f.drain("2")
	f.apply()
	return week{f, "/srv/shared/expected"}
}

// awaitBoot waits for a guest's next counter value. An emulated UEFI that measures its loader can take minutes.
func (w week) awaitBoot(address string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), w.patience)
	defer cancel()
	serial := w.log(address)
	w.must(serial.SkipToEnd())
	_, err := serial.WaitTick(ctx)
	w.must(err)
}

// writeRandom writes data that can't be compressed.
func (w week) writeRandom(offset, length int) {
	data := make([]byte, length)
	rand.Read(data)
	w.must(os.WriteFile(filepath.Join(w.lab.Shared.Outside, "random"), data, 0o644))
	w.writeAll(fmt.Sprintf("write -s /srv/shared/random %d %d", offset, length))
}

func (w week) writeAll(command string) {
	w.lab.Exec("kvm1", "qemu-io", "-f", "raw", "-c", command, w.expected)
	status := w.status()
	for _, g := range weekGuests {
		in := w.instanceIn(status, g.address())
		w.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp",
			`qemu-io -d /machine/peripheral/virtio-disk1/virtio-backend "`+command+`"`)
	}
}

// linkBytes returns what the controller has sent and received so far.
func (w week) linkBytes() int64 {
	out, err := exec.Command(w.via[0], append(w.via[1:], "awk", `/eth0:/ { printf "%.0f", $2 + $10 }`,
		"/proc/net/dev")...).Output()
	w.must(err)
	bytes, err := strconv.ParseInt(string(out), 10, 64)
	w.must(err)
	return bytes
}

func (w week) backupsOf(g weekGuest) (all []wire.Backup) {
	w.must(json.Unmarshal([]byte(w.run("backup", "list", "-json").ok().stdout), &all))
	return slices.DeleteFunc(all, func(b wire.Backup) bool { return b.Instance != g.address() })
}

// backUp makes a guest's backup of one night, and checks its kind and its cost.
func (w week) backUp(g weekGuest, night int) {
	reason, data, before := "", int64(weekChange), w.linkBytes()
	if night == 1 {
		place := map[bool]string{true: "pool = pool.nas", false: `folder = "nightly"`}[g.toPool]
		w.edit(g.name+".np.hcl", "# backup", "backup {\ninterval = \"24h\"\nkeep = 7\n"+place+"\n}")
		w.apply()
		reason = "first"
	}
	compared := night == 4 && g.onCeph
	if night > 1 || len(w.backupsOf(g)) == 0 {
		w.run("backup", g.address()).ok()
	}
	link, all := w.linkBytes()-before, w.backupsOf(g)
	if len(all) != night {
		w.t.Fatalf("%s has %d backups after night %d", g.name, len(all), night)
	}
	var stored int64
	for _, d := range all[night-1].Disks {
		if stored += d.StoredBytes; d.FullReason != reason || d.Incremental != (reason == "") ||
			d.Compared != compared {
			w.t.Errorf("night %d, %s: %+v, want the reason %q", night, g.name, d, reason)
		}
	}
	most := data + weekOverhead
	if reason != "" {
		data, most = weekData-1<<20, weekData+weekImage+weekOverhead
	}
	// The system disk has no room for a copy of what is in Ceph. So that is streamed, even into a pool.
	staysOnHost, mostOnLink := g.toPool && !g.onCeph, most
	if g.toPool && !staysOnHost {
		mostOnLink += 2 * (most - weekOverhead) // It is sent to the pool, and read back.
	}
	if compared {
		mostOnLink += weekData + weekImage
	}
	w.t.Logf("night %d, %-7s %6d KiB stored, %6d KiB on the link %s", night, g.name, stored>>10, link>>10, reason)
	if stored < data || stored > most || link > mostOnLink || staysOnHost && link > weekOverhead ||
		!staysOnHost && link < data {
		w.t.Errorf("night %d, %s: that is not the cost of %d KiB", night, g.name, data>>10)
	}
}

// loseHostAndCeph ends with a spec that has neither. The guests' last writes are in no backup.
func (w week) loseHostAndCeph() {
	for _, g := range weekGuests {
		if w.mark(g.address(), "9", 1); g.onCeph {
			w.edit(g.name+".np.hcl", "shared # volume", "nfs")
			w.edit(g.name+".np.hcl", "shared # instance", "nfs")
		}
	}
	w.lab.KillHost("kvm2")
	dropPool(w.ceph)
	w.hurry()
	w.edit("hosts.np.hcl", `contains(var.drain, each.key) ? "drain"`, `each.key == "2" ? "fenced"`)
	w.edit("hosts.np.hcl", w.ceph.Block("shared"), "")
	w.ceph = nil
	w.run("apply", "-auto-approve").ok()
	w.run("fence", "-by-hand", "-auto-approve", "kvm2").ok() // No Ceph is left that could shut the host out.
}

const mountVariables = "mount -t efivarfs none /mnt && "

// installBootEntry does what an installer does: the loader is at a path that only the variable Boot0100 names.
func (f *fleet) installBootEntry(address string) {
	wide := func(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00\x00\x00" }
	file := wide(`\EFI\OS\BOOTX64.EFI`)
	path := "\x04\x04" + string([]byte{byte(4 + len(file)), 0}) + file + "\x7f\xff\x04\x00"
	set := func(name, value string) string {
		return writeAtOnce("\x07\x00\x00\x00"+value) + " >/mnt/" + name + "-8be4df61-93ca-11d2-aa0d-00e098032b8c && "
	}
	f.answer([]string{address}, "mount -t vfat /dev/vda1 /mnt && mv /mnt/EFI/BOOT /mnt/EFI/OS && umount /mnt && "+
		mountVariables+set("Boot0100", "\x01\x00\x00\x00"+string([]byte{byte(len(path)), 0})+wide("OS")+path)+
		set("BootOrder", "\x00\x01")+"umount /mnt && sync; echo installed=$?", "installed=0")
}

// writeAtOnce returns a command that prints the data with a single write.
func writeAtOnce(data string) string {
	return "echo " + base64.StdEncoding.EncodeToString([]byte(data)) + " | base64 -d >/tmp/x && dd if=/tmp/x"
}

// The beginnings of TPM 2.0 commands for one index of its memory, as its owner with an empty password.
const (
	nvOwner, nvIndex, nvPassword = "40000001", "01500016", "00000009" + "400000090000000000"

	nvDefine = "0000012a" + nvOwner + nvPassword + "0000" + "000e" + nvIndex + "000b" + "00020002" + "0000"
	nvWrite  = "00000137" + nvOwner + nvIndex + nvPassword
	nvRead   = "0000014e" + nvOwner + nvIndex + nvPassword
)

// askTPM has the guest send a command to its TPM, which must succeed with an answer that has want. Both are in hex.
func (f *fleet) askTPM(address, command, want string) {
	f.t.Helper()
	request, err := hex.DecodeString(fmt.Sprintf("8002%08x%s", 6+len(command)/2, command))
	f.must(err)
	f.answer([]string{address}, "exec 3<>/dev/tpm0; "+writeAtOnce(string(request))+
		" >&3; echo tpm=$(dd count=1 <&3 | xxd -p -c 200)", "tpm=8002.{8}00000000.*"+want)
}
