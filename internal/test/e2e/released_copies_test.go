//go:build lab

package e2e

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// backedUpGuest is a stopped guest with an overlay and a volume. It takes a name, and the place of its backups.
const backedUpGuest = `
volume "%[1]s" {
  size = "8MiB"
  pool = pool.local
}

instance "%[1]s" {
  state  = "stopped"
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  host   = host.kvm[local.home]
  attach { volume = volume.%[1]s }
  backup {
    interval = "24h"
    keep     = 5
    %[2]s
  }
}
`

// guestsToShelve has one guest that is unshelved where its images are, and one that is unshelved on the other host.
const guestsToShelve = `
instance "shelved" {
  count  = 2
  state  = "stopped"
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  host   = host.kvm["1"]
}
`

// TestCopiesOfReleasesComeBack has each release make snapshots, backups and shelved images. The present program then
// takes over the folder, and brings each of them back on both hosts.
func TestCopiesOfReleasesComeBack(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	for release, encrypts := range map[string]bool{
		"7f1e0aa": false, "8f62e9a8": true, "c779dc75": true, "7f2c0948": true,
	} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			program, err := tooltest.Release(release)
			if err != nil {
				t.Fatal(err)
			}
			f := newReleasedFleet(t, encrypts, guestsToShelve)
			f.program = program
			f.makeCopies()

			f.program = ""
			f.apply()
			f.run("backup", "verify").ok()
			f.restoreSnapshots()
			f.restoreBackups(f.incremental, "second")
			f.restoreBackups(f.full, "first")
			f.unshelve()

			f.write("home.np.hcl", `locals { home = "2" }`)
			f.apply()
			for _, guest := range f.guests {
				f.checkHost(guest, "kvm2")
			}
			f.restoreBackups(f.incremental, "second")
			f.restoreSnapshots()
			f.settled()
		})
	}
}

// TestBackupsOfReleasesArePruned has each release that knew backups make a chain in each place. The present program
// restores it, adds to it, and deletes it once retention no longer keeps it.
func TestBackupsOfReleasesArePruned(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	for release, encrypts := range map[string]bool{
		"5b2f2de": false, "7f1e0aa": false, "8f62e9a8": true, "c779dc75": true, "7f2c0948": true,
	} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			program, err := tooltest.Release(release)
			if err != nil {
				t.Fatal(err)
			}
			f := newReleasedFleet(t, encrypts, "")
			f.program = program
			f.apply()
			f.fillDisks("first", f.guests, `-c "write -s $noise 1M 2M"`)
			f.full = f.backUp(false)
			f.fillDisks("second", f.guests, `-c "write -z 1M 512k" -c "write -s $noise 2560k 1M"`)
			f.incremental = f.backUp(true)

			f.program = ""
			f.apply()
			f.fillDisks("third", f.guests, `-c "write -P 3 2M 1M"`)
			mixed := f.backUp(true)
			f.restoreBackups(f.incremental, "second")
			f.restoreBackups(mixed, "third")
			f.pruneReleasedBackups()
			f.settled()
		})
	}
}

// pruneReleasedBackups has retention keep only one new backup of each guest, and fails if an old one leaves a file.
func (f *releasedFleet) pruneReleasedBackups() {
	old := slices.Concat(slices.Collect(maps.Values(f.full)), slices.Collect(maps.Values(f.incremental)))
	listFiles := func() string { return f.lab.Exec("kvm1", "find", "/srv", "/var/lib/libvirt") + f.listFolder() }
	files := listFiles()
	for _, id := range old {
		if !strings.Contains(files, id) {
			f.t.Fatalf("no file of %s is among these:\n%s", id, files)
		}
	}
	for _, guest := range f.guests {
		f.edit(strings.TrimPrefix(guest, "instance.")+".np.hcl", "keep     = 5", "keep = 1\nfull_every = 1")
	}
	f.apply()
	f.fillDisks("fourth", f.guests, `-c "write -P 4 0 1M"`)
	newest := f.backUp(false)
	files, rows := listFiles(), f.run("backup", "list", "-json").ok().stdout
	for _, id := range old {
		if strings.Contains(files+rows, id) {
			f.t.Errorf("%s isn't pruned:\n%s\n%s", id, files, rows)
		}
	}
	f.fillDisks("fifth", f.guests, `-c "write -P 5 0 4M"`)
	f.restoreBackups(newest, "fourth")
}

// listFolder returns the paths of all files in the backup folder.
func (f *releasedFleet) listFolder() string {
	out, err := exec.Command("find", f.folder).Output()
	if err != nil {
		f.t.Fatal(err)
	}
	return string(out)
}

// releasedFleet is a fleet that an earlier release has made.
type releasedFleet struct {
	*fleet
	folder            string            // the place of one guest's backups
	guests            []string          // the addresses of the guests that have backups
	full, incremental map[string]string // the IDs of their backups, by address
}

var shelvedGuests = []string{"instance.shelved[0]", "instance.shelved[1]"}

// newReleasedFleet writes a spec with one guest for each place that backups can have.
func newReleasedFleet(t *testing.T, encrypts bool, otherGuests string) *releasedFleet {
	f := &releasedFleet{fleet: newCounterFleet(t, 2, otherGuests), folder: t.TempDir()}
	places := map[string]string{
		"folder": fmt.Sprintf("folder = %q", f.folder), "local": "pool = pool.local", "shared": "pool = pool.shared",
	}
	if encrypts {
		//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
		key, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		f.write("key.np.hcl", fmt.Sprintf(`backup_key "main" { private_key = %q }`, key))
		places["encrypted"] = "pool = pool.local\nencrypt_with = backup_key.main"
	}
	for _, name := range slices.Sorted(maps.Keys(places)) {
		f.write(name+".np.hcl", fmt.Sprintf(backedUpGuest, name, places[name]))
		f.guests = append(f.guests, "instance."+name)
	}
	f.write("home.np.hcl", `locals { home = "1" }`)
	return f
}

// makeCopies leaves snapshots and full backups of the content "first", and incremental backups of the content "second".
// The disks then have the content "third", so that no restore can pass by doing nothing.
func (f *releasedFleet) makeCopies() {
	f.apply()
	f.fillDisks("first", slices.Concat(f.guests, shelvedGuests), `-c "write -s $noise 1M 2M" -c "write -P 1 7M 1M"`)
	f.run("snapshot", "-auto-approve", "-name", "root", "instance.folder").ok()
	f.run("snapshot", "-auto-approve", "-name", "all", "-all-disks", "instance.local").ok()
	f.full = f.backUp(false)
	f.fillDisks("second", f.guests, `-c "write -z 1M 512k" -c "write -s $noise 2560k 1M"`)
	f.incremental = f.backUp(true)
	f.fillDisks("third", f.guests, `-c "write -P 3 512k 6M"`)
	f.edit("instances.np.hcl", `"stopped"`, `"shelved"`)
	f.apply()
}

// expectedFile returns the path, on every host, of the copy that fillDisks keeps of a disk's content.
func expectedFile(guest, device, content string) string {
	return "/srv/shared/expected/" + strings.Join([]string{guest, device, content}, "-")
}

// fillDisks writes to all disks of stopped guests, and keeps what each then holds under the name content. The commands
// are those of qemu-io, in which $noise is a file of new random bytes.
func (f *releasedFleet) fillDisks(content string, guests []string, commands string) {
	for _, guest := range guests {
		for device, file := range f.writableDisksOf(guest) {
			f.lab.Exec("kvm1", "sh", "-ec", `mkdir -p /srv/shared/expected; noise=/srv/shared/expected/noise
				head -c 2M /dev/urandom >$noise; qemu-io `+commands+` "$0"; qemu-img convert -O qcow2 "$0" "$1"`,
				file, expectedFile(guest, device, content))
		}
	}
}

// writableDisksOf returns the root disk and the volume of a guest, by their device names.
func (f *releasedFleet) writableDisksOf(guest string) map[string]string {
	disks := f.disksOf(guest)
	maps.DeleteFunc(disks, func(_, file string) bool { return !strings.HasSuffix(file, ".qcow2") })
	want := 1
	if slices.Contains(f.guests, guest) {
		want = 2
	}
	if len(disks) != want {
		f.t.Fatalf("%s has the disks %v, want %d", guest, disks, want)
	}
	return disks
}

// backUp backs up all guests, and returns the IDs of the new backups by address.
func (f *releasedFleet) backUp(incremental bool) map[string]string {
	f.run(append([]string{"backup", "-auto-approve"}, f.guests...)...).ok()
	all, ids := f.listBackups(), map[string]string{}
	for _, b := range all {
		ids[b.Instance] = b.ID
		if (b.Parent != "") != incremental {
			delete(ids, b.Instance)
		}
	}
	if len(ids) != len(f.guests) {
		f.t.Fatalf("not every guest's newest backup has incremental=%t: %+v", incremental, all)
	}
	return ids
}

func (f *releasedFleet) restoreBackups(ids map[string]string, content string) {
	f.t.Helper()
	for _, guest := range f.guests {
		f.run("restore", "-auto-approve", "-backup", ids[guest], guest).ok()
		f.checkContent(guest, f.writableDisksOf(guest), content)
	}
}

func (f *releasedFleet) restoreSnapshots() {
	f.t.Helper()
	f.run("restore", "-auto-approve", "-snapshot", "root", "instance.folder").ok()
	f.checkContent("instance.folder", map[string]string{"vda": f.disksOf("instance.folder")["vda"]}, "first")
	f.run("restore", "-auto-approve", "-snapshot", "all", "instance.local").ok()
	f.checkContent("instance.local", f.writableDisksOf("instance.local"), "first")
}

func (f *releasedFleet) unshelve() {
	f.edit("instances.np.hcl", `state  = "shelved"`, `state  = "stopped"`)
	f.edit("instances.np.hcl", `host.kvm["1"]`, `host.kvm[count.index == 0 ? "1" : "2"]`)
	f.apply()
	for i, guest := range shelvedGuests {
		f.checkHost(guest, fmt.Sprint("kvm", i+1))
		f.checkContent(guest, f.writableDisksOf(guest), "first")
	}
}

func (f *releasedFleet) checkHost(guest, want string) {
	f.t.Helper()
	if got := f.instance(guest).HostName; got != want {
		f.t.Fatalf("%s is on %s, want %s", guest, got, want)
	}
}

// checkContent compares disks of a guest, by device name, with what fillDisks has kept.
func (f *releasedFleet) checkContent(guest string, disks map[string]string, content string) {
	f.t.Helper()
	host := f.instance(guest).HostName
	for device, file := range disks {
		f.lab.Exec(host, "qemu-img", "compare", file, expectedFile(guest, device, content))
	}
}
