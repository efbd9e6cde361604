//go:build lab

package e2e

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestFirstFiveMinutes goes from an empty folder and a bare host to a shell in a guest, and logs how long that takes.
// The fleet then meets guests that it didn't make.
func TestFirstFiveMinutes(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 1), dir: t.TempDir(), config: t.TempDir()}
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB/st0jfhbVU+O8d8f7Q9ZgaF5DEdgoISdGRq3Fj9MPd me"
	home := t.TempDir()
	if err := os.CopyFS(home, fstest.MapFS{".ssh/id_ed25519.pub": {Data: []byte(key + "\n")}}); err != nil {
		t.Fatal(err)
	}
	f.env = []string{"HOME=" + home, "PATH=" + f.lab.SSHPath()}
	kvm1, image := "root@"+f.lab.Hosts[0].SSHName, f.lab.GuestImage()
	f.run("version").ok() // This builds the program.

	began := time.Now()
	t.Log(f.run("init", "-from", kvm1, "-image", image).ok().says("creates instance.first", "checks ok").stdout)
	written := time.Since(began)
	f.apply().says("instance.first")
	applied := time.Since(began)
	console := f.begin("console", "instance.first")
	hears(console, `novaplan-guest name=first`)
	if _, err := io.WriteString(console.stdin, "echo $((6*7)) is the answer\r"); err != nil {
		t.Fatal(err)
	}
	hears(console, `^42 is the answer`)
	t.Logf("from init to a shell in the guest: %.1f s (init %.1f s, apply %.1f s)",
		time.Since(began).Seconds(), written.Seconds(), (applied - written).Seconds())
	console.stdin.Close()
	console.wait().ok()
	f.settled()
	if text, _ := os.ReadFile(filepath.Join(f.dir, "instances.np.hcl")); !strings.Contains(string(text), key) {
		t.Errorf("the user's key is missing:\n%s", text)
	}
	f.run("init", "-from", kvm1, "other").exits(1).says("belongs to novaplan's fleet")

	f.defineBare("kvm1", "define", "first", f.lab.Hosts[0].Local)
	f.defineBare("kvm1", "create", "fleeting", f.lab.Hosts[0].Local)
	f.run("adopt", "nobody").exits(1).says("neither a host of this folder nor a domain")
	f.run("adopt", "fleeting").exits(1).says("it is transient", "nothing to adopt")
	f.run("adopt", "fleeting", "first").exits(1).says("it is transient", "No file was written")
	f.run("adopt", "kvm1").ok().says("instance.first-kvm1", "Wrote adopted.np.hcl")
	f.defineBare("kvm1", "define", "erp.ova", f.lab.Hosts[0].Local) // No file has that name.
	f.run("adopt", "erp.ova").ok().says("instance.erp-ova")
	f.run("plan").ok().says("2 to adopt")
	f.apply()
	f.settled()
	f.run("adopt", "-all").ok().says("nothing to adopt")
}

// initFindsSharedFolders checks what real hosts say of their files, and that doctor's advice is printed.
// It needs a lab whose only guest runs on shared storage, and leaves no other behind.
func (f *fleet) initFindsSharedFolders() {
	t, kvm1, kvm2 := f.t, f.lab.Hosts[0], f.lab.Hosts[1]
	f.defineBare("kvm1", "define", "namesake", kvm1.Local)
	f.defineBare("kvm2", "define", "namesake", kvm2.Local)
	defer f.lab.Virsh("kvm1", "undefine", "namesake")
	defer f.lab.Virsh("kvm2", "undefine", "namesake")
	// Hosts can't reach each other by these sockets.
	t.Log(f.run("init", "-from", kvm1.UnixURI()+","+kvm2.UnixURI()).ok().
		says("instance.namesake-kvm2", "adopts 3 guests", "kvm1 -> kvm2: migration", "set peer_uri").stdout)
	text, _ := os.ReadFile(filepath.Join(f.dir, "hosts.np.hcl"))
	for _, want := range []string{"\"/srv/shared\"\n  shared = true", "images\"\n  shared = false"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%q is missing:\n%s", want, text)
		}
	}
	f.run("plan").ok().says("3 to adopt")
}

// defineBare gives a host a domain with an empty disk in dir, by a command of virsh.
func (f *fleet) defineBare(host, command, name string, dir labtest.Dir) {
	f.t.Helper()
	disk := dir.Inside + "/" + name + ".qcow2"
	f.lab.Exec(host, "qemu-img", "create", "-f", "qcow2", disk, "8M")
	f.write(name+".xml", "<domain type='qemu'><name>"+name+"</name><memory unit='MiB'>32</memory>"+
		"<os><type arch='x86_64'>hvm</type></os><devices><disk type='file'><driver type='qcow2'/><source file='"+disk+
		"'/><target dev='vda'/></disk><interface type='bridge'><source bridge='br0'/></interface></devices></domain>")
	f.lab.Virsh(host, command, filepath.Join(f.dir, name+".xml"))
}
