//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const measured = `
flavor "larger" {
  vcpus = 1
  ram   = "160MiB"
  disk  = "160MiB"
}

volume "data" {
  size = "16MiB"
  pool = pool.shared
}
`

const subject = `
instance "subject" {
  state            = "stopped"
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.shared
  trash_retention  = "0s"
  shutdown_timeout = "20s"
  nic { network = network.lan }
  # more
}
`

// TestFigures measures operations, and the downtime of live migrations, against virsh.
func TestFigures(t *testing.T) {
	tier.Of(t, tier.Manual)
	n := *figureRounds
	f := newFigures(t, measured)
	f.use("e2e", "12", measured)
	f.apply()
	for range n {
		f.round()
	}
	f.print("| operation | novaplan | of that outside libvirt | virsh |\n|---|---|---|---|\n", func(r *row) string {
		outside := "" // doesn't apply to downtimes
		if len(r.outside) > 0 {
			outside = shown(median(r.outside))
		}
		return fmt.Sprintf("%s | %s | %s", shown(median(r.wall)), outside, shown(median(r.virsh)))
	})
}

// round takes an instance through its lifecycle, and a twin domain through the same with virsh.
func (f *figures) round() {
	f.t.Helper()
	const file, address = "instances.np.hcl", "instance.subject"
	apply := func(name, old, replacement string) {
		f.t.Helper()
		f.edit(file, old, replacement)
		f.measure(name, "apply")
	}
	f.forget()
	f.write(file, measured+subject)
	f.measure("create", "apply")
	w := f.newTwin(address)
	w.does("create",
		`vol-create-as POOL twin.qcow2 128M --format qcow2 --backing-vol IMAGE --backing-vol-format qcow2; `+
			`vol-create-as POOL twin.img 1M; vol-upload DIR/twin.img OUT/drive; nwfilter-define OUT/filter; define OUT/xml`,
		nil)
	apply("start", `"stopped"`, `"running"`)
	w.does("start", "start twin", nil)
	apply("pause", `"running"`, `"paused"`)
	w.does("pause", "suspend twin", nil)
	apply("resume", `"paused"`, `"running"`)
	w.does("resume", "resume twin", nil)
	apply("suspend", `"running"`, `"suspended"`)
	w.does("suspend", "managedsave twin", nil)
	apply("wake up", `"suspended"`, `"running"`)
	w.does("wake up", "start twin", nil)
	f.measure("reboot, hard", "reboot", "-hard", address)
	w.does("reboot, hard", "destroy twin; start twin", nil)
	w.boots(address)
	apply("attach a volume", "# more", "attach { volume = volume.data }")
	w.does("attach a volume", "attach-disk twin DIR/twin-data.img vdx --live --config", nil)
	apply("detach it", "attach { volume = volume.data }", "# more")
	w.does("detach it", "detach-disk twin vdx --live --config", w.has("domblklist twin", "vdx", false))
	f.measure("snapshot", "snapshot", "-all-disks=false", "-name", "taken", address)
	w.does("snapshot", "backup-begin twin OUT/backup", w.has("domjobinfo twin", "None", true))
	f.measure("live migration", "migrate", address)
	w.moved()
	w.does("live migration", "nwfilter-define OUT/filter", nil)
	w.moved()
	w.does("live migration", "migrate --live --p2p --persistent --undefinesource --change-protection "+
		"--abort-on-error --auto-converge --unsafe twin THERE; "+
		"nwfilter-undefine twins", nil)
	w.moved()
	f.downtimes(address, w.host)
	apply("stop", `"running"`, `"stopped"`)
	w.does("stop", "shutdown twin", w.has("domstate twin", "shut off", true))
	f.measure("cold migration, shared disk", "migrate", "-cold", address)
	w.does("cold migration, shared disk", "undefine twin; nwfilter-undefine twins", nil)
	w.moved()
	w.does("cold migration, shared disk", "nwfilter-define OUT/filter; define OUT/xml", nil)
	apply("resize", "flavor.tiny", "flavor.larger")
	w.does("resize", "define OUT/xml; vol-resize DIR/twin.qcow2 160M", nil)
	f.write(file, measured)
	f.measure("terminate", "apply")
	w.does("terminate", "undefine twin; nwfilter-undefine twins; vol-delete DIR/twin.img; vol-delete DIR/twin.qcow2",
		nil)
	f.virsh(w.host, w.words.Replace("vol-delete DIR/twin-data.img; vol-delete DIR/twin-backup.qcow2"))
	f.run("snapshot", "delete", "taken").ok()
}

// downtimes notes how long QEMU says that the last live migrations to a host stopped the guests.
func (f *figures) downtimes(address, host string) {
	f.t.Helper()
	down := func(domain string) time.Duration {
		out, _ := f.virsh(host, "domjobinfo --completed "+domain)
		ms := regexp.MustCompile(`Total downtime: +(\d+) +ms`).FindStringSubmatch(out)
		if ms == nil {
			f.t.Fatalf("no downtime in\n%s", out)
		}
		d, _ := time.ParseDuration(ms[1] + "ms")
		return d
	}
	r := f.row("its downtime")
	r.wall, r.virsh = append(r.wall, down(f.instance(address).Domain)), append(r.virsh, down("twin"))
}

// twin is a copy of an instance's domain that is managed with virsh.
type twin struct {
	f           *figures
	host, there string
	words       *strings.Replacer
	done        map[string]time.Duration
}

var (
	notTwins    = regexp.MustCompile(`(?s)<uuid>.*?</uuid>|<metadata>.*?</metadata>|<mac address=.*?/>`)
	filterName  = regexp.MustCompile(`<filterref filter=['"](.*?)['"]`)
	backingPath = regexp.MustCompile(`(?s)<backingStore>.*?<path>(.*?)</path>`)
)

const backup = `<domainbackup mode="push"><disks><disk name="vda" backup="yes" type="file"><driver type="qcow2"/>` +
	`<target file="DIR/twin-backup.qcow2"/></disk></disks></domainbackup>`

// newTwin writes down what virsh needs to make a twin of an instance.
func (f *figures) newTwin(address string) *twin {
	f.t.Helper()
	in, dir, out := f.instance(address), f.lab.Shared.Inside, f.t.TempDir()
	w := &twin{f: f, host: in.HostName, there: "kvm2", done: map[string]time.Duration{}}
	if w.host == w.there {
		w.there = "kvm1"
	}
	xml, _ := f.virsh(w.host, "dumpxml --inactive "+in.Domain)
	xml = notTwins.ReplaceAllString(xml, "")
	disks := regexp.MustCompile(regexp.QuoteMeta(dir)+`/[^"']+`).FindAllString(xml, -1)
	if len(disks) != 2 {
		f.t.Fatalf("%s has disks %q, want a root disk and a config drive", address, disks)
	}
	volume, _ := f.virsh(w.host, "vol-dumpxml "+disks[0])
	pool, _ := f.virsh(w.host, "vol-pool "+disks[0])
	w.words = strings.NewReplacer("POOL", strings.TrimSpace(pool), "IMAGE", backingPath.FindStringSubmatch(volume)[1],
		"DIR", dir, "OUT", out)
	name := filterName.FindStringSubmatch(xml)[1]
	filter, _ := f.virsh(w.host, "nwfilter-dumpxml "+name)
	filter = strings.Replace(notTwins.ReplaceAllString(filter, ""), name, "twins", 1)
	xml = strings.NewReplacer(in.Domain, "twin", name, "twins", disks[0], dir+"/twin.qcow2", disks[1],
		dir+"/twin.img").Replace(xml)
	drive, err := os.ReadFile(filepath.Join(f.lab.Shared.Outside, filepath.Base(disks[1])))
	if err != nil {
		f.t.Fatal(err)
	}
	for name, content := range map[string]string{
		"xml": xml, "filter": filter, "drive": string(drive), "backup": w.words.Replace(backup),
	} {
		if err := os.WriteFile(filepath.Join(out, name), []byte(content), 0o600); err != nil {
			f.t.Fatal(err)
		}
	}
	f.virsh(w.host, w.words.Replace("vol-create-as POOL twin-data.img 16M"))
	return w
}

// does repeats novaplan's last operation with virsh and waits for the result. Times of one operation's parts are added
// up.
func (w *twin) does(name, commands string, so func() bool) {
	w.f.t.Helper()
	began := time.Now()
	commands = strings.ReplaceAll(w.words.Replace(commands), "THERE", w.f.lab.Host(w.there).URI)
	w.f.virsh(w.host, commands)
	for so != nil && !so() {
		if time.Since(began) > patience {
			w.f.t.Fatalf("not done after %v: %s", patience, commands)
		}
	}
	took := time.Since(began)
	r := w.f.row(name)
	if w.done[name] > 0 {
		r.virsh[len(r.virsh)-1] += took
	} else {
		r.virsh = append(r.virsh, took)
	}
	w.done[name] += took
}

// has returns a check for the presence or absence of text in a virsh command's output.
func (w *twin) has(command, text string, wanted bool) func() bool {
	return func() bool {
		out, _ := w.f.virsh(w.host, command)
		return strings.Contains(out, text) == wanted
	}
}

func (w *twin) moved() { w.host, w.there = w.there, w.host }

// boots waits until the instance and its twin have booted.
func (w *twin) boots(address string) {
	w.f.t.Helper()
	w.f.ticks(address)
	s := w.f.lab.Serial(w.host, "twin")
	if err := s.SkipToEnd(); err != nil {
		w.f.t.Fatal(err)
	}
	if _, err := s.WaitTick(within(w.f.t)); err != nil {
		w.f.t.Fatal(err)
	}
}
