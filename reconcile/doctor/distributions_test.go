package doctor_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/doctor"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
	"github.com/novaplan/novaplan/spec"
)

// distribution holds the ways in which a host differs from the Debian 12 host that was recorded. None of these systems
// was run; testdata/README.md names the source of each value.
type distribution struct {
	libvirt, qemu  int
	modular        bool
	security, user string
	q35, alias     string // the machine type behind q35, and a further alias
	firmware       string
}

var distributions = map[string]distribution{
	"Ubuntu 22.04": {8_000_000, 6_002_000, false, "apparmor", "+64055:+109", "pc-q35-6.2", "ubuntu",
		"OVMF/OVMF_CODE_4M.fd"},
	"Ubuntu 24.04": {10_000_000, 8_002_002, false, "apparmor", "+64055:+994", "pc-q35-8.2", "ubuntu",
		"OVMF/OVMF_CODE_4M.fd"},
	"RHEL 9": {10_010_000, 9_001_000, true, "selinux", "+107:+107", "pc-q35-rhel9.6.0", "",
		"edk2/ovmf/OVMF_CODE.fd"},
	"RHEL 9 from 8": {10_010_000, 9_001_000, false, "selinux", "+107:+107", "pc-q35-rhel9.6.0", "",
		"edk2/ovmf/OVMF_CODE.fd"},
	"RHEL 10": {10_010_000, 9_001_000, true, "selinux", "+107:+107", "pc-q35-rhel10.0.0", "",
		"edk2/ovmf/OVMF_CODE.fd"},
	"Fedora": {12_000_000, 10_001_000, true, "selinux", "+107:+107", "pc-q35-10.1", "",
		"edk2/ovmf/OVMF_CODE.fd"},
	"Leap 15": {10_000_000, 8_002_000, true, "apparmor", "+107:+107", "pc-q35-8.2", "",
		"qemu/ovmf-x86_64-code.bin"},
	"Tumbleweed": {12_000_000, 10_001_000, true, "selinux", "+107:+107", "pc-q35-10.1", "",
		"qemu/ovmf-x86_64-4m-code.bin"},
	"Arch": {11_007_000, 10_001_000, false,
		"none", "+960:+960", "pc-q35-10.1", "", "edk2/x64/OVMF_CODE.4m.fd"},
	"unknown": {11_007_000, 10_001_000, true, "none", "+77:+77", "pc-q35-10.1", "", "firmware/efi.fd"},
}

// alter returns a recorded document with replacements, given as pairs of a pattern and its substitute.
func alter(t *testing.T, file string, pairs ...string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(pairs); i += 2 {
		pattern := regexp.MustCompile(pairs[i])
		if !pattern.Match(text) {
			t.Fatalf("%s has no %s", file, pattern)
		}
		text = pattern.ReplaceAll(text, []byte(pairs[i+1]))
	}
	return string(text)
}

// replay returns a daemon of a distribution. All its pools have the given SELinux type.
func replay(t *testing.T, name, poolType string) *replayedDaemon {
	d := distributions[name]
	machines := fmt.Sprintf("<machine>%s</machine><machine canonical='%[1]s'>q35</machine>", d.q35)
	if d.alias != "" {
		machines += fmt.Sprintf("<machine canonical='%s'>%s</machine>", d.q35, d.alias)
	}
	return &replayedDaemon{
		libvirt: d.libvirt, qemu: d.qemu, modular: d.modular,
		capabilities: alter(t, "capabilities.xml", `<model>none<`, "<model>"+d.security+"<", `\+\d+:\+\d+`, d.user,
			`(<machine.*\s*)+`, machines),
		domainCapabilities: alter(t, "domcapabilities.xml", `pc-q35-7\.2`, d.q35, `OVMF/[^<]+`, d.firmware),
		pool: alter(t,
			"pool.xml", `</permissions>`, "<label>system_u:object_r:"+poolType+":s0</label>$0"),
	}
}

type openHosts map[spec.Address]hypervisor.Host

func (o openHosts) Connect(_ context.Context, s *spec.Host) (hypervisor.Host, error) {
	return o[s.Address], nil
}
func (o openHosts) Name(_ state.State, host spec.Address) string { return string(host) }

// report holds a line "host|check|status|detail|fix" for each check.
type report string

// examine runs doctor and the real driver on hosts h0, h1 and so on, which share a pool in dir.
func examine(t *testing.T, dir string, daemons ...*replayedDaemon) report {
	t.Helper()
	hosts := openHosts{}
	req := doctor.Request{
		Spec: &spec.Spec{Pools: []spec.Pool{{Path: dir, Shared: true}}}, Parallel: 1, Timeout: time.Minute,
		Observed: &observed.Fleet{Hosts: map[spec.Address]*observed.Host{}},
	}
	for i, d := range daemons {
		name := fmt.Sprint("h", i)
		s := spec.Host{Address: spec.NewAddress("host", name), Name: name, URI: "qemu+ssh://" + name + "/system"}
		h, err := libvirt.New(libvirt.Options{Dial: d.dial}).Open(t.Context(),
			hypervisor.Target{Name: name, URI: s.URI})
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		hosts[s.Address], req.Spec.Hosts = h, append(req.Spec.Hosts, s)
		req.Observed.Hosts[s.Address] = &observed.Host{
			Reachable: true, Inventory: state.Inventory{Pools: []state.PoolInventory{{Path: dir}}},
		}
	}
	checks, err := doctor.Run(t.Context(), hosts, req)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, c := range checks {
		fmt.Fprintf(&b, "%s|%s|%s|%s|%s\n", c.Host, c.Name, c.Status, c.Detail, c.Fix)
	}
	return report(b.String())
}

func (r report) has(t *testing.T, wanted ...string) {
	t.Helper()
	for _, text := range wanted {
		if !strings.Contains(string(r), text) {
			t.Errorf("%q is missing in\n%s", text, r)
		}
	}
}

func (r report) lacks(t *testing.T, unwanted ...string) {
	t.Helper()
	for _, text := range unwanted {
		if strings.Contains(string(r), text) {
			t.Errorf("%q is in\n%s", text, r)
		}
	}
}

func TestAdviceFitsTheDistribution(t *testing.T) {
	const driver = " install libvirt-daemon-driver-nwfilter"
	for name, want := range map[string]struct{ system, install string }{
		"Ubuntu 22.04":  {"(Ubuntu, monolithic, AppArmor)", "apt-get install --reinstall libvirt-daemon"},
		"Ubuntu 24.04":  {"(Ubuntu, monolithic, AppArmor)", "apt-get install --reinstall libvirt-daemon"},
		"RHEL 9":        {"(RHEL, modular, SELinux)", "dnf" + driver},
		"RHEL 9 from 8": {"(RHEL, monolithic, SELinux)", "dnf" + driver},
		"RHEL 10":       {"(RHEL, modular, SELinux)", "dnf" + driver},
		"Fedora":        {"(Fedora, modular, SELinux)", "dnf" + driver},
		"Leap 15":       {"(SUSE, modular, AppArmor)", "zypper" + driver},
		"Tumbleweed":    {"(SUSE, modular, SELinux)", "zypper" + driver},
		"Arch":          {"(Arch, monolithic, unconfined)", "pacman -S --needed libvirt"},
		"unknown":       {"(modular, unconfined)", "or zypper" + driver + ", or pacman -S --needed libvirt)"},
	} {
		t.Run(name, func(t *testing.T) {
			healthy, clone := replay(t, name, "virt_image_t"), replay(t, name, "virt_image_t")
			got := examine(t, "/srv/vms", healthy)
			got.has(t, want.system, "|clock|ok|", "|writing to /srv/vms|ok|")
			got.lacks(t, "|failed|", "|policy for", "|confinement|")

			clone.lacksFilters, clone.ahead = true, -90*time.Minute
			got = examine(t, "/srv/vms", healthy, clone)
			got.has(t, "h1|clock|warning|1h", " behind ")
			if clone.modular {
				got.has(t, want.install+" && systemctl enable --now virtnwfilterd.socket\n", "/virtqemud.conf, then")
				got.lacks(t, "libvirtd")
			} else {
				got.has(t, want.install+" && systemctl restart libvirtd\n", "/libvirtd.conf, then")
				got.lacks(t, "virtqemud")
			}
		})
	}
}

func TestMissingRuleIsNamed(t *testing.T) {
	for _, c := range []struct {
		distribution, dir, poolType string
		denied                      bool
		want                        string // "" if there is nothing to say
	}{
		{"RHEL 9", "/srv/vms", "nfs_t", true, "|setsebool -P virt_use_nfs on\n"},
		{"RHEL 9", "/srv/vms", "nfs_t", false, ""},
		{"Fedora", "/srv/vms", "fusefs_t", true, "virt_use_fusefs on\n"},
		{"Fedora", "/srv/vms", "virt_image_t", true, "ausearch"},
		{"RHEL 10", "/my vms.1", "default_t", false, `virt_image_t '/my\svms\.1(/.*)?' && mkdir -p '/my vms.1' &&`},
		{"Ubuntu 24.04", "/data/vms", "", false, ""},
		{"Ubuntu 24.04", "/libvirt", "", true, "begins with /lib|"},
		{"Leap 15", "/home/me/.vms", "", false, "hidden folders"},
		{"Arch", "/libvirt", "", true, ""},
	} {
		d := replay(t, c.distribution, c.poolType)
		d.deniesDisks = c.denied
		if got := examine(t, c.dir, d); c.want == "" {
			got.lacks(t, "|policy for")
		} else {
			got.has(t, "|policy for "+c.dir+"|warning|", c.want)
		}
	}
}

func TestMixedFleet(t *testing.T) {
	got := examine(t, "/srv/vms", replay(t, "RHEL 9", "nfs_t"), replay(t, "Ubuntu 24.04", ""), replay(t, "Arch", ""))
	got.has(t, "h2|confinement|warning|", "as user 64055 here and as user 107 on h0")
	got.lacks(t, "h0|confinement", "h1|confinement")
}

func TestTimeoutIsBlamedOnNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := replay(t, "Ubuntu 24.04", "")
		d.ignoresDisks = true
		got := examine(t, "/srv/vms", d)
		got.has(t, "|writing to /srv/vms|failed|not checked: no answer within ")
		got.lacks(t, "|policy for")
	})
}
