//go:build lab

package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestAdoptFleet takes over three hosts with the domains of strangers, works with them, and gives one back.
func TestAdoptFleet(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 3), dir: t.TempDir(), config: t.TempDir()}
	f.makeStrangers()
	before, processes := f.definitions(), f.qemuProcesses()

	var uris []string
	for _, h := range f.lab.Hosts {
		uris = append(uris, h.URI)
	}
	f.run("init", "-from", strings.Join(uris, ",")).ok().says("Can't move: it boots the kernel")
	f.run("plan").ok().says(fmt.Sprintf("%d to adopt", len(before)), "<=", "0 to interrupt")
	for _, c := range f.plan().Changes {
		if c.Action != "adopt" && c.Action != "claim" {
			t.Errorf("the first plan would %s %s", c.Action, c.Address)
		}
	}
	counters := f.strangerTicks("web", "db")
	f.apply()
	f.run("plan", "-detailed-exitcode").ok().says("No changes, but", "needs the device eth0") // No host has that.
	f.ranOn(counters)
	f.definitionsDiffer("after the adoption", before, nil)
	if now := f.qemuProcesses(); !maps.Equal(now, processes) {
		t.Errorf("QEMU's processes were %v and are %v", processes, now)
	}
	if !strings.Contains(f.lab.Virsh("kvm1", "list", "--all", "--autostart", "--name"), "web") {
		t.Error("web has lost its autostart")
	}

	// A guest that was saved when it got its stamp comes back without it in its live XML.
	f.editBlock("saved", `state\s*= "suspended"`, `state = "running"`)
	f.editBlock("plain", `flavor\s*= \S+`, "flavor = flavor.larger\n  shutdown_timeout = \"1s\"")
	f.write("larger.np.hcl", "flavor \"larger\" {\n  vcpus = 2\n  ram = \"96MiB\"\n  disk = \"32MiB\"\n}\n")
	f.apply()
	f.run("migrate", "-auto-approve", "instance.saved").ok()
	f.run("reboot", "-auto-approve", "-hard", "instance.win10").ok()
	resized := map[string]string{"plain": `^<(memory|currentMemory|vcpu) `}
	f.definitionsDiffer("after a resize, a restart and a migration", before, resized)

	f.editSpec(`(?s)(host "kvm1" \{.*?)"active"`, `$1"drain"`)
	f.run("apply", "-auto-approve", "-allow-partial").exits(1).
		says("instance.kernel  can't move", "12 operations done")
	same(f, "left on kvm1", strings.Fields(f.lab.Virsh("kvm1", "list", "--all", "--name")), []string{"kernel"})
	f.ranOn(counters)
	resized["db"] = `backingStore|^<format |^<source file=.*base` // Its copy is flat.
	resized["terraform"] = `^<disk type=|^<source (pool|file)=`
	f.definitionsDiffer("after a drain", before, resized)
	for _, h := range f.lab.Hosts {
		if auto := f.lab.Virsh(h.Name, "list", "--all", "--autostart", "--name"); strings.Contains(auto, "web") {
			t.Errorf("web has moved and still starts with %s", h.Name)
		}
	}

	f.editBlock("win10", `(?s)^.*$`, "removed {\n  from = instance.win10\n  destroy = false\n}")
	f.editSpec(`(?s)(host "kvm1" \{.*?)"drain"`, `$1"active"`)
	f.apply()
	for _, h := range f.lab.Hosts {
		if text, _ := f.lab.TryVirsh(h.Name, "dumpxml", "win10"); strings.Contains(text, "novaplan.dev") {
			t.Errorf("win10 was given back with a stamp:\n%s", text)
		}
	}
	f.definitionsDiffer("after giving one back", before, resized)
}

// strangerTicks is ticks for guests on kvm1 that aren't adopted yet.
func (f *fleet) strangerTicks(names ...string) map[string]labtest.Tick {
	f.t.Helper()
	ticks := map[string]labtest.Tick{}
	for _, name := range names {
		tick, err := f.lab.Serial("kvm1", name).WaitTick(within(f.t))
		if err != nil {
			f.t.Fatalf("%s: %v", name, err)
		}
		ticks["instance."+name] = tick
	}
	return ticks
}

// editSpec replaces the first match of a pattern in the folder.
func (f *fleet) editSpec(pattern, replacement string) {
	f.t.Helper()
	re := regexp.MustCompile(pattern)
	f.editMatch(re, func(match string) string { return re.ReplaceAllString(match, replacement) })
}

// editBlock replaces a pattern in an instance's block.
func (f *fleet) editBlock(label, pattern, replacement string) {
	f.t.Helper()
	f.editMatch(regexp.MustCompile(`(?ms)^instance "`+label+`" \{.*?^\}`), func(block string) string {
		return regexp.MustCompile(pattern).ReplaceAllString(block, replacement)
	})
}

func (f *fleet) editMatch(re *regexp.Regexp, edit func(string) string) {
	f.t.Helper()
	files, _ := filepath.Glob(filepath.Join(f.dir, "*.np.hcl"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if match := re.FindString(string(text)); match != "" && edit(match) != match {
			f.write(filepath.Base(file), strings.Replace(string(text), match, edit(match), 1))
			return
		}
	}
	f.t.Fatalf("nothing to edit for %s", re)
}

// definitions returns the lines of every domain's persistent XML by its name, without the stamp and white space.
func (f *fleet) definitions() map[string][]string {
	f.t.Helper()
	all := map[string][]string{}
	// A live migration, also by virsh, lists the implicit pci-root in another place.
	ours := regexp.MustCompile(`<np:stamp [^>]*/>|</?metadata>|<controller [^>]*'pci-root'/>`)
	for _, h := range f.lab.Hosts {
		var dumps []string
		for name := range strings.FieldsSeq(f.lab.Virsh(h.Name, "list", "--all", "--name")) {
			dumps = append(dumps, "dumpxml --inactive --security-info "+name)
		}
		if len(dumps) == 0 {
			continue
		}
		text := ours.ReplaceAllString(f.lab.Virsh(h.Name, strings.Join(dumps, ";")), "")
		for _, one := range strings.Split(text, "<domain ")[1:] {
			name := regexp.MustCompile(`<name>(.*)</name>`).FindStringSubmatch(one)[1]
			if all[name] != nil {
				f.t.Errorf("%s is defined twice", name)
			}
			all[name] = regexp.MustCompile(`<[^>]*>[^<\s]*`).FindAllString("<domain "+one, -1)
		}
	}
	return all
}

// definitionsDiffer fails unless the domains are as before, apart from the lines that may match for each.
func (f *fleet) definitionsDiffer(when string, before map[string][]string, may map[string]string) {
	f.t.Helper()
	now := f.definitions()
	for name, was := range before {
		was, is := slices.Clone(was), slices.Clone(now[name])
		if pattern := may[name]; pattern != "" {
			if slices.Equal(was, is) && name == "plain" {
				f.t.Errorf("%s, %s is as before", when, name)
			}
			asked := regexp.MustCompile(pattern).MatchString
			was, is = slices.DeleteFunc(was, asked), slices.DeleteFunc(is, asked)
		}
		if !slices.Equal(was, is) {
			f.t.Errorf("%s, %s has lost %q and gained %q", when, name, missingIn(is, was), missingIn(was, is))
		}
	}
}

func missingIn(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(b), func(line string) bool { return slices.Contains(a, line) })
}

// qemuProcesses returns the pids of the running domains, by host and file.
func (f *fleet) qemuProcesses() map[string]string {
	f.t.Helper()
	all := map[string]string{}
	for _, h := range f.lab.Hosts {
		all[h.Name] = f.lab.Exec(h.Name, "sh", "-c", "grep -H . /run/libvirt/qemu/*.pid")
	}
	return all
}
