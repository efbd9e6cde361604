//go:build lab

package e2e

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// touchesNoDisk says of each operation that the kill matrix leaves out why it may.
var touchesNoDisk = map[string]string{
	"start":           "changes the power state",
	"stop":            "changes the power state",
	"soft reboot":     "changes the power state",
	"hard reboot":     "changes the power state",
	"check-ready":     "only reads",
	"pause":           "changes the power state",
	"resume":          "changes the power state",
	"suspend":         "saves memory, into a file of libvirt's",
	"deliver-key":     "only asks the guest's agent",
	"redefine":        "changes the definition, and keeps its disks",
	"restore":         "defines a lost domain with the disks that it had, and at most writes its config drive",
	"put-back":        "writes an image, a config drive or swap, which hold no guest data",
	"rewire":          "changes NICs, and the config drive, which holds no guest data",
	"verify backups":  "only reads",
	"scan backups":    "only reads",
	"hold backups":    "writes a small file beside a backup",
	"release backups": "deletes that file",
	"claim":           "changes a libvirt secret",
	"unclaim":         "deletes only cached images, which no guest uses",
	"adopt":           "changes the stamp",
	"again adopt":     "changes the stamp",
	"forget":          "changes the stamp",
}

const trialHosts = `
novaplan { fleet = "kills" }

host "%s" {
  uri = "%s"
  # first
}

host "%s" { uri = "%s" }

pool "local" { path = "/var/lib/libvirt/images" }

pool "shared" {
  path   = "%s"
  shared = true
}

image "os" {
  source = "%s"
  # image
}

flavor "small" {
  vcpus = 1
  ram   = "32MiB"
  disk  = "4MiB"
}

flavor "deep" {
  vcpus = 1
  ram   = "32MiB"
  disk  = "8MiB"
}

flavor "large" {
  vcpus = 1
  ram   = "48MiB"
  disk  = "8MiB"
}
`

const (
	trialGuest = `
instance "db" {
  %s
  state            = "running"
  flavor           = flavor.small
  shutdown_timeout = "1s"
  attach { volume = volume.data }
  # more
}
`
	trialVolume = `
volume "data" {
  size = "4MiB"
  pool = pool.local
}
`
	guestFile  = "guest.np.hcl"
	volumeFile = "volume.np.hcl"
	trialDB    = "instance.db"
	attachment = "attach { volume = volume.data }"

	// The guest is made by novaplan, or adopted.
	made    = "image = image.os\n  pool = pool.local"
	adopted = `adopt { uuid = "0c0c0c0c-0000-4000-8000-000000000001" }`

	backsUp    = "backup {\n    interval = \"24h\"\n    pool = pool.shared\n  }"
	revertible = `resize { confirm = "manual" }`
)

// The adopted guest has an overlay and a raw disk.
const (
	adoptedFiles = `cd /var/lib/libvirt/images; truncate -s 4M base.img extra.img
qemu-io -f raw -c "write -P 255 0 64k" base.img; qemu-img create -f qcow2 -F raw -b $PWD/base.img db.qcow2`
	adoptedDomain = `<domain type="qemu"><name>db</name><uuid>0c0c0c0c-0000-4000-8000-000000000001</uuid>
<memory unit="MiB">32</memory><os><type arch="x86_64" machine="pc">hvm</type></os><features><acpi/></features><devices>
<disk type="file" device="disk"><driver type="qcow2"/><source file="/var/lib/libvirt/images/db.qcow2"/>
<target dev="vda" bus="virtio"/><serial>root</serial></disk>
<disk type="file" device="disk"><driver type="raw"/><source file="/var/lib/libvirt/images/extra.img"/>
<target dev="vdb" bus="virtio"/><serial>extra</serial></disk></devices></domain>`
)

// A deed is one thing that a scenario does before its command, or afterwards.
type deed = func(*trial)

// after returns a preparation that does the deeds, and then has the command killed.
func after(deeds ...deed) func(command ...string) func(*trial) []string {
	return func(command ...string) func(*trial) []string {
		return func(k *trial) []string {
			inTurn(deeds...)(k)
			return slices.Clone(command)
		}
	}
}

func inTurn(deeds ...deed) deed {
	return func(k *trial) {
		for _, do := range deeds {
			do(k)
		}
	}
}

// declares writes the blocks of the guest and its volume. The edits are pairs of old and new text.
func declares(origin string, edits ...string) deed {
	return func(k *trial) {
		k.write(guestFile, fmt.Sprintf(trialGuest, origin))
		k.write(volumeFile, trialVolume)
		for pair := range slices.Chunk(edits, 2) {
			k.edit(guestFile, pair[0], pair[1])
		}
	}
}

// has gives the fleet a running guest on the first host that has written to its disks and its volume.
func has(origin string, edits ...string) deed {
	return func(k *trial) {
		declares(origin, edits...)(k)
		k.approve("root", fromImage)
		k.approve("data", blank)
		if first := k.hosts[0]; origin == adopted {
			k.lab.Exec(first.Name, "sh", "-ec", adoptedFiles)
			d, err := first.DomainDefineXML(adoptedDomain)
			k.must(err)
			k.must(first.DomainCreate(d))
			k.strangers = []hostFile{{first.Name, path.Join(first.Local.Inside, "base.img")}}
			k.approve("extra", blank)
			k.edit(guestFile, attachment, "# attach")
			k.write(volumeFile, "")
			k.apply()
			declares(origin, edits...)(k)
		}
		k.apply()
		k.work()
		clear(k.approved) // A local volume doesn't exist until it is attached.
	}
}

func changes(file, old, replacement string) deed {
	return func(k *trial) { k.edit(file, old, replacement) }
}

func removes(file string) deed { return func(k *trial) { k.write(file, "") } }

func runs(command ...string) deed {
	return func(k *trial) { k.run(append(slices.Clone(command), "-auto-approve")...).ok() }
}

func approves(disk string, c content) deed { return func(k *trial) { k.approve(disk, c) } }

// goesBack approves that disks get the content back that they had when they were last marked.
func goesBack(disks ...string) deed {
	return func(k *trial) {
		for _, disk := range disks {
			k.approve(disk, k.marked[disk])
		}
	}
}

func marks(k *trial)    { k.marked = maps.Clone(k.newest) }
func works(k *trial)    { k.work() }
func applies(k *trial)  { k.apply() }
func compares(k *trial) { k.compare(); k.requireReplaced() }

func turns(from, to string) deed { return changes(guestFile, `"`+from+`"`, `"`+to+`"`) }

// losesSite leaves nothing of the fleet but its files and its backups.
func losesSite(k *trial) {
	k.powerOff()
	k.run("destroy", "-purge", "-confirm", "kills").ok()
	k.must(os.RemoveAll(filepath.Join(k.dir, ".novaplan")))
}

// fences switches the guest off and declares its host dead.
func fences(k *trial) {
	k.powerOff()
	k.edit("hosts.np.hcl", "# first", `mode = "fenced"`)
	k.fenced = k.hosts[0]
}

// unfences lets the host come back, so that what the guest has left there is cleared up.
func unfences(k *trial) {
	k.edit("hosts.np.hcl", `mode = "fenced"`, "")
	k.apply()
}

func killScenarios() []killScenario {
	return slices.Concat(lifeScenarios(), moveScenarios(), exchangeScenarios(), copyScenarios(), volumeScenarios(),
		firmwareScenarios(), replicaScenarios())
}

// lifeScenarios make disks, and give them up.
func lifeScenarios() []killScenario {
	terminates := inTurn(has(made), removes(guestFile))
	shelves := inTurn(has(made), turns("running", "shelved"))
	unshelves := inTurn(turns("shelved", "running"), applies)
	purge := []string{"trash", "purge", "-all", "-confirm", "kills"}
	return []killScenario{
		{name: "create", sequence: "create", sample: "start",
			prepare: after(declares(made), approves("root", fromImage), approves("data", blank))("apply")},
		{name: "cache", sequence: "cache", prepare: after(changes("hosts.np.hcl", "# image", "precache {}"))("apply"),
			then: has(made)},
		{name: "terminate", sequence: "terminate", sample: "undefine",
			prepare: after(terminates, approves("root", noDisk))("apply")},
		{name: "undelete", sequence: "undelete create", sample: "start", then: applies,
			prepare: after(terminates, applies, declares(made))("undelete", trialDB)},
		{name: "purge", also: []string{"first file", "second file", "third file"}, sample: "first file",
			prepare: after(has(made), runs("rebuild", trialDB), approves("root", fromImage), works,
				changes(guestFile, "pool.local", "pool.shared"), changes(volumeFile, "pool.local", "pool.shared"),
				applies, func(k *trial) { k.replaced = nil })(purge...),
			then: func(k *trial) {
				if k.run(purge...).ok(); len(k.status().Trash) > 0 {
					k.t.Error("the trash isn't empty")
				}
			}},
		{name: "shelve", sequence: "shelve", prepare: after(shelves)("apply"), then: unshelves},
		{name: "shelve-off", sequence: "shelve", from: "copy", sample: "label", user: switchesItOff,
			prepare: after(shelves)("apply"), then: unshelves},
		{name: "replicate", sequence: "replicate", sample: "verify",
			prepare: after(changes("hosts.np.hcl", `pool "shared" {`, `/* pool "shared" {`),
				changes("hosts.np.hcl", `image "os" {`, "*/\n"+`image "os" {`),
				has(made, attachment, ""), turns("running", "shelved"))("apply"),
			then: inTurn(changes("hosts.np.hcl", "# first", `mode = "fenced"`), unshelves, compares, unfences)},
		{name: "unshelve", sequence: "unshelve create", sample: "start",
			prepare: after(shelves, applies, turns("shelved", "running"))("apply")},
		{name: "unshelve-off", sequence: "unshelve create", from: "define", user: switchesItOff,
			prepare: after(shelves, applies, turns("shelved", "running"))("apply")},
	}
}

// moveScenarios take disks to another host or pool.
func moveScenarios() []killScenario {
	live, cold := []string{"migrate", trialDB}, []string{"migrate", "-cold", trialDB}
	toShared, stops := changes(guestFile, "pool.local", "pool.shared"), inTurn(turns("running", "stopped"), applies)
	gathers := changes(guestFile, "# more", "pool = pool.shared")
	alone := []string{attachment, ""}
	waits := has(made, "# more", revertible)
	return []killScenario{
		{name: "live", sequence: "live migrate", sample: "moved", also: []string{"migrating"},
			prepare: after(has(made))(live...)},
		{name: "live-adopted", sequence: "live migrate", also: []string{"migrating"},
			prepare: after(has(adopted))(live...)},
		{name: "cold", sequence: "cold migrate", sample: "sending", also: []string{"sending", "comparing"},
			prepare: after(has(made))(cold...)},
		{name: "cold-off", sequence: "cold migrate", from: "copy", user: switchesItOff,
			prepare: after(has(made))(cold...)},
		{name: "cold-new", sequence: "cold migrate", from: "define", user: startsNewDomain,
			prepare: after(has(made))(cold...)},
		{name: "cold-kept", sequence: "cold migrate", from: "define", prepare: after(waits)(cold...),
			then: inTurn(compares, runs("confirm", trialDB))},
		{name: "cold-revert", sequence: "cold migrate", sample: "moved",
			prepare: after(waits, marks, runs(cold...), works, goesBack("root"))("revert", trialDB)},
		{name: "cold-adopted", sequence: "cold migrate", prepare: after(has(adopted))(cold...)},
		// No apply starts an adopted guest that was switched off after its migration.
		{name: "cold-adopted-off", sequence: "cold migrate", from: "copy", sample: "define", user: switchesItOff,
			prepare: after(has(adopted))(cold...), then: inTurn(compares, works)},
		{name: "pool", sequence: "move-disks", sample: "switch", prepare: after(has(made), toShared)("apply")},
		// The apply that finishes the move leaves it to the next one to stop the guest again.
		{name: "pool-stopped", sequence: "move-disks", then: applies,
			prepare: after(has(made), stops, toShared)("apply")},
		{name: "pool-stopped-off", sequence: "move-disks", from: "copy", sample: "decided", user: switchesItOff,
			prepare: after(has(made), stops, toShared)("apply")},
		{name: "pool-adopted", sequence: "move-disks", prepare: after(has(adopted), gathers)("apply")},
		{name: "pool-volume", sequence: "move-disks",
			prepare: after(has(made), changes(volumeFile, "pool.local", "pool.shared"))("apply")},
		{name: "evacuate", sequence: "evacuate migrate", then: unfences,
			prepare: after(has(made, append(alone, "pool.local", "pool.shared")...), fences)("apply")},
		{name: "rebuild-elsewhere", sequence: "rebuild migrate", then: unfences,
			prepare: after(has(made, append(alone, "# more", `on_host_loss = "rebuild"`)...), fences,
				approves("root", fromImage))("apply")},
	}
}

// exchangeScenarios give a guest other disks, or larger ones.
func exchangeScenarios() []killScenario {
	rebuild, revert := []string{"rebuild", trialDB}, []string{"revert", trialDB}
	renews := approves("root", fromImage)
	enlarges := changes(guestFile, "flavor.small", "flavor.large")
	resizes := inTurn(has(made, "# more", revertible), marks, enlarges)
	shrinks := changes(guestFile, "flavor.large", "flavor.small")
	rescues := inTurn(has(made), turns("running", "rescued"), approves("rescue", fromImage))
	return []killScenario{
		{name: "rebuild", sequence: "rebuild", sample: "start", prepare: after(has(made), renews)(rebuild...)},
		{name: "rebuild-off", sequence: "rebuild", from: "define", user: switchesItOff,
			prepare: after(has(made), renews)(rebuild...)},
		{name: "revert-rebuild", sequence: "rebuilt revert", sample: "define",
			prepare: after(has(made), marks, runs(rebuild...), renews, works, goesBack("root"))(revert...)},
		{name: "resize", sequence: "resize", prepare: after(has(made), enlarges)("apply")},
		{name: "resize-running", sequence: "hot resize",
			prepare: after(has(made), changes(guestFile, "flavor.small", "flavor.deep"))("apply")},
		{name: "resize-revertible", sequence: "keeping resize", sample: "grow", prepare: after(resizes)("apply"),
			then: func(k *trial) { // The copy is from before or after the guest's last write.
				k.compare()
				k.approve("root", k.marked["root"], k.newest["root"])
				inTurn(runs(revert...), shrinks, applies)(k)
			}},
		{name: "revert-resize", sequence: "revert", sample: "start", then: inTurn(shrinks, applies),
			prepare: after(resizes, applies, works, goesBack("root"))(revert...)},
		{name: "confirm", sequence: "confirm", prepare: after(resizes, applies)("confirm", trialDB)},
		{name: "rescue", sequence: "rescue", sample: "start", prepare: after(rescues)("apply")},
		{name: "unrescue", sequence: "unrescue",
			prepare: after(rescues, applies, works, turns("rescued", "running"),
				approves("rescue", noDisk))("apply")},
	}
}

// copyScenarios take snapshots and backups, and bring them back.
func copyScenarios() []killScenario {
	backup, restore := []string{"backup", trialDB}, []string{"restore", trialDB}
	snapshot := []string{"snapshot", "-all-disks=false", "-name", "before", trialDB}
	backedUp := func(origin string) deed {
		return inTurn(has(origin, "# more", backsUp), runs(backup...), marks, works)
	}
	// The next backup stands on the interrupted one, or on its bitmap.
	nextIsWhole := inTurn(works, runs(backup...), marks, works, goesBack("root", "data"), runs(restore...), compares)
	siteIsLost := after(has(made, "# more", backsUp), runs(backup...), losesSite)(
		"restore", "-all", "-from", "pool.shared", "-originals-off")
	return []killScenario{
		{name: "restore-site", sequence: "backup create", prepare: siteIsLost},
		{name: "restore-site-volume", sequence: "backup create-volume", prepare: siteIsLost},
		{name: "snapshot", sequence: "snapshot", sample: "copy", prepare: after(has(made), marks)(snapshot...),
			then: func(k *trial) {
				all := k.status().Snapshots
				if len(all) != 1 {
					k.t.Fatalf("the snapshots are %+v", all)
				}
				file := k.file(all[0].Host, all[0].Path)
				if c := k.read(file)[file]; c != k.marked["root"] && c != k.newest["root"] {
					k.t.Errorf("the snapshot holds %q, which the disk never did", c)
				}
			}},
		{name: "backup", sequence: "elsewhere snapshot", sample: "clean", prepare: after(backedUp(made))(backup...),
			then: nextIsWhole},
		{name: "backup-adopted", sequence: "elsewhere snapshot", // It has a raw disk.
			prepare: after(backedUp(adopted))(backup...),
			then: inTurn(works, runs(backup...), marks, works, goesBack("root", "data", "extra"), runs(restore...),
				compares)},
		{name: "backup-streamed", sequence: "elsewhere snapshot", then: nextIsWhole,
			prepare: after(has(made, "# more", strings.Replace(backsUp, "pool = pool.shared", `folder = "backups"`, 1)),
				runs(backup...), marks, works)(backup...)},
		offsiteScenario(nextIsWhole),
		{name: "discard-backup", sequence: "discard backups", then: nextIsWhole,
			prepare: after(backedUp(made))("backup", "delete", trialDB)},
		{name: "restore", sequence: "backup rebuild", sample: "start",
			prepare: after(backedUp(made), goesBack("root", "data"))(restore...)},
		{name: "restore-snapshot", sequence: "backup rebuild", sample: "define",
			prepare: after(has(made), runs(snapshot...), marks, works, goesBack("root"))(
				"restore", "-snapshot", "before", trialDB)},
		{name: "snapshot-guest", sequence: "disks snapshot",
			prepare: after(has(made), marks)("snapshot", "-all-disks", "-name", "before", trialDB),
			then: func(k *trial) {
				for _, disk := range []string{"root", "data"} { // The guest may have worked before a second attempt.
					k.approve(disk, k.marked[disk], k.newest[disk])
				}
				inTurn(runs("restore", "-snapshot", "before", trialDB),
					runs("snapshot", "delete", "before"), compares)(k)
			}},
		{name: "move-snapshot", sequence: "move-snapshot",
			prepare: func(k *trial) []string {
				return after(has(made), marks, runs("snapshot", "-name", "before", trialDB), works)(
					"snapshot", "move", "-to", k.hosts[1].Name, "before")(k)
			},
			then: inTurn(goesBack("root", "data"), runs("restore", "-snapshot", "before", trialDB),
				runs("snapshot", "delete", "before"), compares)},
		{name: "restore-elsewhere", sequence: "restore migrate", then: unfences,
			prepare: after(backedUp(made), fences, applies, goesBack("root", "data"))(restore...)},
		{name: "revert-restore", sequence: "rebuilt revert", from: "define",
			prepare: after(backedUp(made), goesBack("root", "data"), marks, runs(restore...), works,
				goesBack("root", "data"))("revert", trialDB)},
		{name: "restore-adopted", sequence: "backup rebuild", user: switchesItOff,
			prepare: after(backedUp(adopted), goesBack("root", "data", "extra"))(restore...),
			then:    inTurn(compares, works)},
	}
}

// volumeScenarios change a volume. A guest without an operating system releases none, so it is off for that.
func volumeScenarios() []killScenario {
	detaches := inTurn(has(made), turns("running", "stopped"), applies, changes(guestFile, attachment, "# attach"))
	attaches := changes(guestFile, "# attach", attachment)
	deletes := inTurn(detaches, applies, removes(volumeFile))
	takes := runs("snapshot", "-name", "old", "volume.data")
	backedUp := inTurn(has(made), changes(volumeFile, "pool.local", "pool.local\n  "+backsUp), applies,
		runs("backup", "volume.data"), marks, works, turns("running", "stopped"), applies,
		changes(guestFile, attachment, "# attach"), applies)
	redeclares := func(k *trial) { k.write(volumeFile, trialVolume) }
	return []killScenario{
		{name: "volume-create", sequence: "create-volume", then: inTurn(attaches, applies, works),
			prepare: after(has(made, attachment, "# attach"), changes(volumeFile, "pool.local", "pool.shared"),
				approves("data", blank))("apply")},
		{name: "volume-import", sequence: "from-image create-volume", then: inTurn(attaches, applies, works),
			prepare: after(has(made, attachment, "# attach"), approves("data", fromImage),
				changes(volumeFile, "pool.local", "pool.shared\n  image = image.os"))("apply")},
		{name: "volume-copy", sequence: "from-snapshot create-volume",
			prepare: after(detaches, applies, takes, func(k *trial) {
				k.write("copy.np.hcl",
					"volume \"copy\" {\nsize = \"4MiB\"\npool = pool.shared\nsnapshot = snapshot.old\n}\n")
				k.approve("copy", k.newest["data"])
			})("apply")},
		{name: "volume-restore", sequence: "restore-volume",
			prepare: after(has(made), takes, marks, works, turns("running", "stopped"), applies,
				changes(guestFile, attachment, "# attach"), applies, goesBack("data"))(
				"restore", "-snapshot", "old", "volume.data")},
		{name: "volume-backup", sequence: "elsewhere snapshot", prepare: after(backedUp)("backup", "volume.data"),
			then: inTurn(runs("restore", "volume.data"), compares)},
		{name: "volume-restore-backup", sequence: "restore-volume",
			prepare: after(backedUp, goesBack("data"))("restore", "volume.data")},
		{name: "volume-grow", sequence: "grow-volume", sample: "grow",
			prepare: after(has(made), changes(volumeFile, "4MiB", "8MiB"))("apply")},
		{name: "volume-attach", sequence: "attach", sample: "define",
			prepare: after(detaches, applies, turns("stopped", "running"), applies, attaches)("apply")},
		{name: "volume-detach", sequence: "detach", user: switchesItOff, prepare: after(detaches)("apply")},
		{name: "volume-delete", sequence: "delete-volume", prepare: after(deletes, approves("data", noDisk))("apply")},
		{name: "volume-undelete", sequence: "undelete create-volume",
			prepare: after(deletes, applies, redeclares)("undelete", "volume.data")},
	}
}
