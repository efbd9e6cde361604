//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// lived declares the instance that goes through every operation. Operations don't wait for its guest to shut down.
const lived = `
flavor "larger" {
  vcpus = 1
  ram   = "160MiB"
  disk  = "160MiB"
}

volume "data" {
  size            = "16MiB"
  pool            = pool.shared
  trash_retention = "0s"
}

instance "local" {
  state            = "running"
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  nic { network = network.lan }
  # more
}
`

// TestKilledInEachStage takes one instance through every operation and kills novaplan with SIGKILL during each. The
// next apply must finish the operation with exactly one guest and no leftovers, and the guest's data must survive to
// the end.
func TestKilledInEachStage(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, lived)
	f.apply()
	const file = "instances.np.hcl"
	edit := func(old, replacement string) func(*fleet) {
		return func(f *fleet) { f.edit(file, old, replacement) }
	}
	nothing := func(*fleet) {}
	var written string
	for _, stage := range []struct {
		name    string
		change  func(*fleet)
		at      string // the step in which it is killed
		command []string
	}{
		{"rebuild", nothing, "define", []string{"rebuild", onLocal}},
		{"attach", edit("# more", "attach { volume = volume.data }"), "plug", nil},
		{"grow a volume", edit("16MiB", "32MiB"), "grow", nil},
		{"snapshot", func(f *fleet) { written = f.marker(onLocal) },
			"verify", []string{"snapshot", "-all-disks=false", "-name", "kept", onLocal}},
		{"resize", edit("flavor.tiny", "flavor.larger"), "define", nil},
		{"rescue", edit(`"running"`, `"rescued"`), "start", nil},
		{"end a rescue", edit(`"rescued"`, `"running"`), "define", nil},
		{"cold migration", nothing, "moved", []string{"migrate", "-cold", onLocal}},
		{"shelve", edit(`"running"`, `"shelved"`), "undefine", nil},
		{"unshelve", edit(`"shelved"`, `"running"`), "start", nil},
		{"undelete", (*fleet).terminates, "config-drive", []string{"undelete", onLocal}},
	} {
		t.Run(stage.name, func(t *testing.T) {
			f := f.in(t)
			stage.change(f)
			f.killedIn(stage.at, stage.command...)
			f.apply()
			f.accounted()
		})
		if t.Failed() {
			return
		}
	}
	f.apply() // reattaches the volumes of an undeleted instance
	f.settled()
	if now := f.marker(onLocal); now != written {
		t.Errorf("its disk was %s and is %s", written, now)
	}
}

// killedIn runs a command (apply by default) and kills it at the given step of an operation on the instance or its
// volume.
func (f *fleet) killedIn(at string, command ...string) {
	f.t.Helper()
	if command == nil {
		command = []string{"apply"}
	}
	p := f.begin(append([]string{command[0], "-auto-approve", "-json"}, command[1:]...)...)
	if !p.until(func(e wire.Event) bool { return e.Type == wire.EventProgress && e.Step == at }) {
		r := p.wait()
		f.t.Fatalf("%s ended before it could be killed\n%s%s", r.command, r.stdout, r.stderr)
	}
	p.signal(syscall.SIGKILL)
	p.wait()
}

// terminates terminates the instance and puts its block back, as undelete requires.
func (f *fleet) terminates() {
	f.t.Helper()
	f.edit("instances.np.hcl", "instance \"local\" {\n  state            = \"running\"",
		"instance \"local\" {\n  state            = \"stopped\"")
	f.edit("instances.np.hcl", `"0s"`+"\n  shutdown", `"1h"`+"\n  shutdown")
	f.apply()
	text, err := os.ReadFile(filepath.Join(f.dir, "instances.np.hcl"))
	if err != nil {
		f.t.Fatal(err)
	}
	all := string(text)
	f.write("instances.np.hcl", all[:strings.Index(all, "instance ")])
	f.apply()
	f.write("instances.np.hcl", strings.Replace(all, `"stopped"`, `"running"`, 1))
}

var diskFile = regexp.MustCompile(`np-[0-9a-f-]{36}-[a-z0-9-]+\.(qcow2|img)`)

// accounted fails the test unless there is at most one domain, all its disks exist, and every other file is in the
// record.
func (f *fleet) accounted() {
	f.t.Helper()
	in, status := f.instance(onLocal), f.status()
	known := map[string]bool{}
	note := func(text string) {
		for _, name := range diskFile.FindAllString(text, -1) {
			known[name] = false
		}
	}
	var domains []string
	if in.HostName != "" {
		domains = append(domains, in.HostName+" running "+in.Domain)
		note(f.lab.Virsh(in.HostName, "domblklist", in.Domain))
	}
	same(f, "domains", f.domains(), domains)
	for _, s := range status.Snapshots {
		note(s.Path)
	}
	for _, v := range status.Volumes {
		note(v.Path)
	}
	for _, trash := range status.Trash {
		note(strings.Join(trash.Disks, " "))
	}
	if in.State == "shelved" {
		note(f.labelled())
	}
	for _, line := range f.files() {
		_, name, _ := strings.Cut(line, " ")
		_, has := known[name]
		known[name] = true
		if !has && !strings.HasSuffix(name, ".label") {
			f.t.Errorf("%s is on no record", line)
		}
	}
	for name, there := range known {
		if !there {
			f.t.Errorf("%s is gone", name)
		}
	}
	if len(status.Pending) > 0 {
		f.t.Errorf("operations are still open: %+v", status.Pending)
	}
}

// labelled returns the contents of the labels in the shared pool.
func (f *fleet) labelled() string {
	f.t.Helper()
	names, err := filepath.Glob(filepath.Join(f.lab.Shared.Outside, "*.label"))
	if err != nil || len(names) == 0 {
		f.t.Fatalf("no labels in %s: %v", f.lab.Shared.Outside, err)
	}
	var all strings.Builder
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			f.t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
