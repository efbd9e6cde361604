//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const lifelongGuest = `
instance %q {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.%s
  host   = host.%s
  state  = "stopped"
  %s
}
`

// TestHostLifecycle runs the commands of docs/hosts/hosts.md, each section after the event that it is about.
func TestHostLifecycle(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	lab := labtest.Up(t, 3)
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir(), image: lab.CounterImage()}
	kvm2, kvm3 := lab.Hosts[1], lab.Hosts[2]
	renumbered := f.subnet() + ".22"
	page, err := os.ReadFile("../../../docs/hosts/hosts.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("add root@kvm2", "add "+kvm2.URI, "192.0.2.22", renumbered, "192.0.2.2", kvm2.Address,
		"$ novaplan trash delete -host kvm2", "$ echo kvm2 | novaplan trash delete -host kvm2",
		"$ novaplan trash delete -host host.kvm3", "$ echo kvm3 | novaplan trash delete -host host.kvm3",
		"$ novaplan", "$ echo yes | novaplan").Replace(string(page))
	runSection := func(title string) {
		t.Helper()
		_, section, found := strings.Cut(text, "## "+title+"\n")
		if section, _, _ = strings.Cut(section, "\n##"); !found {
			t.Fatalf("the page has no section %q", title)
		}
		for _, match := range regexp.MustCompile("(?m)^\\$ (.*)\n((?:[^$`].*\n)*)").FindAllStringSubmatch(section, -1) {
			f.shellShows(match[1], match[2])
		}
		f.run("plan").ok().says("No changes.").neverSays("Warning")
	}
	access := func(guest string, flags ...string) {
		t.Helper()
		in := f.instance("instance." + guest)
		root := strings.Fields(lab.Virsh(in.HostName, "-q", "domblklist", in.Domain))[1]
		lab.Exec(in.HostName, append(append([]string{"qemu-io"}, flags...), root)...)
	}
	checkContent := func() {
		t.Helper()
		for guest, pattern := range map[string]int{"web": 7, "db": 7, "cache": 0} {
			access(guest, "-U", "-r", "-c", fmt.Sprintf("read -P %d 64M 1M", pattern))
		}
	}

	f.use("e2e", "1", "")
	f.apply()
	runSection("Add a host")
	f.run("host", "add", "qemu+tcp://"+kvm2.Address+":16509/system", "-name", "twin").exits(1).
		says("the same machine as kvm2")
	guests := fmt.Sprintf(lifelongGuest, "web", "shared", "kvm2", "") +
		fmt.Sprintf(lifelongGuest, "cache", "local", "kvm2", "") +
		fmt.Sprintf(lifelongGuest, "db", "local", "kvm2", "backup {\ninterval = \"24h\"\nfolder = \"backups\"\n}")
	f.write("instances.np.hcl", guests)
	f.apply()
	for _, guest := range []string{"web", "db", "cache"} {
		access(guest, "-c", "write -P 7 64M 1M")
	}
	f.run("backup", "-auto-approve", "instance.db").ok()
	f.write("instances.np.hcl", strings.NewReplacer("host   = host.kvm2", "", "stopped", "running").Replace(guests))
	f.apply()

	lab.Exec("kvm3", "mount", "-t", "tmpfs", "-o", "size=8m", "none", lab.Shared.Inside)
	f.defineBare("kvm3", "define", "old", kvm3.Local)
	f.run("host", "add", "-dry-run", kvm3.URI).ok().
		says("doesn't see the files of pool.shared", "`novaplan adopt kvm3`")
	lab.Exec("kvm3", "umount", lab.Shared.Inside)
	f.edit("host-kvm2.np.hcl", kvm2.URI, kvm3.URI)
	f.follow(f.run("plan").exits(1).says("Its address has changed"), "^takeover").exits(1).says("still runs")
	f.edit("host-kvm2.np.hcl", kvm3.URI, kvm2.URI)

	f.reinstall(kvm2, filepath.Join(kvm2.Local.Outside, "*"))
	f.apply().neverSays("clearing up", "terminate it")
	runSection("Reinstall a host")
	checkContent()

	uuid := filepath.Join(filepath.Dir(kvm2.Config.Outside), "uuid")
	if err := os.WriteFile(uuid, []byte("6f1c7c0e-3b52-4d7a-9a41-0c5d2e8b7f13\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	f.reinstall(kvm2)
	f.run("plan").exits(1).says("may still run there", "`novaplan takeover`")
	runSection("Replace a host's hardware")
	checkContent()

	lab.Exec("kvm2", "ip", "address", "add", renumbered+"/24", "dev", "br0")
	runSection("Change a host's address")

	runSection("Retire a host")
	checkContent()
	if left := lab.Virsh("kvm2", "-q", "secret-list"); strings.TrimSpace(left) != "" {
		t.Errorf("kvm2 still has %s", left)
	}

	f.run("host", "add", kvm3.URI).ok().neverSays("doesn't see", "lacks")
	f.write("lost.np.hcl", fmt.Sprintf(lifelongGuest, "lost", "local", "kvm3", ""))
	f.apply()
	lab.KillHost("kvm3")
	f.write("lost.np.hcl", "")
	runSection("Retire a dead host")
	f.run("status").ok().neverSays("kvm2", "kvm3", "Trash")
}

// reinstall restarts a host without libvirt's definitions, and without the files that match some patterns.
func (f *fleet) reinstall(h labtest.Host, lost ...string) {
	f.t.Helper()
	f.lab.KillHost(h.Name)
	for _, dir := range []string{"qemu", "secrets", "storage"} {
		lost = append(lost, filepath.Join(h.Config.Outside, dir))
	}
	for _, pattern := range append(lost, h.Certificates.Outside) {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if err := os.RemoveAll(file); err != nil {
				f.t.Fatal(err)
			}
		}
	}
	f.lab.StartLibvirtd(h.Name)
}
