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

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
)

// serial follows an instance's serial port from now on.
func (f *fleet) serial(address string) *labtest.Serial {
	f.t.Helper()
	s := f.log(address)
	if err := s.SkipToEnd(); err != nil {
		f.t.Fatal(err)
	}
	return s
}

// log follows an instance's serial port, from the beginning of its time on this host.
func (f *fleet) log(address string) *labtest.Serial {
	f.t.Helper()
	in := f.instance(address)
	return f.lab.Serial(in.HostName, in.Domain)
}

// hears waits for a line on an instance's serial port.
func (f *fleet) hears(s *labtest.Serial, pattern string) string {
	f.t.Helper()
	line, err := s.WaitLine(withinBoot(f.t), regexp.MustCompile(pattern))
	if err != nil {
		f.t.Fatal(err)
	}
	return line
}

// ticks waits for each guest's next counter value, which also shows that the guest has booted.
func (f *fleet) ticks(addresses ...string) map[string]labtest.Tick {
	f.t.Helper()
	serials, status := map[string]*labtest.Serial{}, f.status()
	for _, a := range addresses { // All are followed first, so that the waits overlap.
		in := f.instanceIn(status, a)
		serials[a] = f.lab.Serial(in.HostName, in.Domain)
		f.must(serials[a].SkipToEnd())
	}
	ticks := map[string]labtest.Tick{}
	for a, serial := range serials {
		tick, err := serial.WaitTick(withinBoot(f.t))
		if err != nil {
			f.t.Fatalf("%s: %v", a, err)
		}
		ticks[a] = tick
	}
	return ticks
}

// ranOn fails the test if a guest's counter has restarted since before.
func (f *fleet) ranOn(before map[string]labtest.Tick) {
	f.t.Helper()
	for address, a := range f.ticks(slices.Collect(maps.Keys(before))...) {
		b := before[address]
		if a.Boots != b.Boots || a.Count <= b.Count {
			f.t.Errorf("%s was interrupted: boot %d count %d, then boot %d count %d\n%s",
				address, b.Boots, b.Count, a.Boots, a.Count, f.lastWords(address))
		}
	}
}

// lastWords returns the tails of an instance's serial and QEMU logs.
func (f *fleet) lastWords(address string) string {
	f.t.Helper()
	var all strings.Builder
	domain := f.instance(address).Domain
	for _, h := range f.lab.Hosts {
		for _, log := range []string{domain + "-serial0.log", domain + ".log"} {
			if text, err := os.ReadFile(filepath.Join(h.Logs.Outside, log)); err == nil {
				fmt.Fprintf(&all, "--- %s %s\n%s\n", h.Name, log, text[max(0, len(text)-4096):])
			}
		}
	}
	return all.String()
}

// domains lists what is defined on all hosts, as "kvm1 running NAME".
func (f *fleet) domains() []string {
	f.t.Helper()
	var all []string
	for _, h := range f.lab.Hosts {
		for line := range strings.Lines(f.lab.Virsh(h.Name, "list", "--all")) {
			if words := strings.Fields(line); len(words) > 2 { // id, name, state
				all = append(all, fmt.Sprintf("%s %s %s", h.Name, strings.Join(words[2:], " "), words[1]))
			}
		}
	}
	return all
}

// nvramFolder returns the directory of a host's UEFI variable stores. A host's directories are siblings; see the lab's
// README.
func (f *fleet) nvramFolder(host string) string {
	return filepath.Join(filepath.Dir(f.lab.Host(host).Local.Outside), "qemu", "nvram")
}

// strayNVRAM lists the UEFI variable stores whose domain isn't defined on their host.
func (f *fleet) strayNVRAM() []string {
	f.t.Helper()
	var stray []string
	defined := f.domains()
	for _, h := range f.lab.Hosts {
		files, err := filepath.Glob(filepath.Join(f.nvramFolder(h.Name), "*"))
		if err != nil {
			f.t.Fatal(err)
		}
		for _, file := range files {
			domain, _, _ := strings.Cut(filepath.Base(file), "_VARS")
			if !slices.ContainsFunc(defined, func(d string) bool {
				return strings.HasPrefix(d, h.Name+" ") && strings.HasSuffix(d, " "+domain)
			}) {
				stray = append(stray, h.Name+" "+filepath.Base(file))
			}
		}
	}
	return stray
}

// files lists what is in the pools of all hosts, the cached images left out.
func (f *fleet) files() []string {
	f.t.Helper()
	all := filesIn(f, "shared", f.lab.Shared.Outside)
	for _, name := range f.cephImages() {
		if !strings.HasPrefix(name, "np-image-") {
			all = append(all, "ceph "+name)
		}
	}
	for _, h := range f.lab.Hosts {
		all = append(all, filesIn(f, h.Name, h.Local.Outside)...)
	}
	return all
}

func filesIn(f *fleet, where, folder string) []string {
	f.t.Helper()
	entries, err := os.ReadDir(folder)
	if err != nil {
		f.t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "np-image-") && !strings.HasPrefix(e.Name(), "novaplan-pool-") {
			names = append(names, where+" "+e.Name())
		}
	}
	return names
}

// tryNumber matches the part of a disk's name that identifies the attempt of a create or migration.
var tryNumber = regexp.MustCompile(`-(?:[0-9]|g[0-9]+-[a-z2-7]+)(\.[a-z0-9]+)$`)

// whole fails the test unless the hosts hold exactly these instances: one running domain each on its recorded host, and
// their disks. Local disks must be on that host only.
func (f *fleet) whole(local func(address string) bool, addresses ...string) {
	f.t.Helper()
	var domains, files []string
	status := f.status()
	for _, a := range addresses {
		i := slices.IndexFunc(status.Instances, func(in wire.Instance) bool { return in.Address == a })
		if i < 0 || status.Instances[i].HostName == "" {
			f.t.Errorf("%s isn't there: %+v", a, status.Instances)
			continue
		}
		in := status.Instances[i]
		domains = append(domains, fmt.Sprintf("%s running %s", in.HostName, in.Domain))
		where := "shared"
		if local(a) {
			where = in.HostName
		} else if f.ceph != nil {
			files = append(files, in.HostName+" np-"+in.UUID+"-config.img", "ceph np-"+in.UUID+"-root.img")
			continue
		}
		files = append(files, fmt.Sprintf("%s np-%s-config.img", where, in.UUID),
			fmt.Sprintf("%s np-%s-root.qcow2", where, in.UUID))
	}
	same(f, "domains", f.domains(), domains)
	found := f.files()
	if f.served {
		found = slices.DeleteFunc(found, func(file string) bool { return !belongs(file, status.Instances) })
	}
	for i := range found {
		found[i] = tryNumber.ReplaceAllString(found[i], "$1")
	}
	same(f, "files", found, files)
	same(f, "firmware's files without a guest", f.strayNVRAM(), nil)
	if len(status.Pending) > 0 {
		f.t.Errorf("operations are still open: %+v", status.Pending)
	}
}

// belongs reports whether a file is one of these instances'.
func belongs(file string, instances []wire.Instance) bool {
	return slices.ContainsFunc(instances, func(in wire.Instance) bool { return strings.Contains(file, in.UUID) })
}

// empty fails the test unless nothing is left on any host.
func (f *fleet) empty() {
	f.t.Helper()
	same(f, "domains", f.domains(), nil)
	same(f, "files", f.files(), nil)
	same(f, "firmware's files without a guest", f.strayNVRAM(), nil)
}

func same(f *fleet, what string, got, want []string) {
	f.t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		f.t.Errorf("%s on the hosts:\n  %s\nwant:\n  %s", what, strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}
