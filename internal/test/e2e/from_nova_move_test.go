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
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestNoMoveOntoACopy gives the destination a copy of each kind of file that a guest writes to, in place of the share.
func TestNoMoveOntoACopy(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 2), dir: t.TempDir(), config: t.TempDir()}
	const data, floppy = "/var/lib/libvirt/data/raw", cinderShare + "/floppy"
	f.shellOn("kvm1", "mkdir -p data "+cinderShare+"; truncate -s 4M "+cinderFile+"; truncate -s 1440K "+floppy+
		"; qemu-img create -q -f qcow2 -o data_file="+data+" /srv/shared/head 4M; chmod 666 "+data)
	f.shellOn("kvm2", "mkdir -p data "+cinderShare)
	f.startOneAsNova(9, "plain", "") // Without a guest, init would write an example with an image from the internet.
	f.run("init", "-no-doctor", "-from", f.lab.Hosts[0].URI+","+f.lab.Hosts[1].URI, "-nova-compute-off").ok()
	f.write("shares.np.hcl", fmt.Sprintf("pool \"cinder\" {\npath = %q\nshared = true\n}\n"+
		"pool \"nas\" {\npath = \"/srv/shared\"\nshared = true\n}\n", cinderShare))
	f.apply()
	const disk = "<disk type='file' device='%s'><driver type='%s' cache='none'/>" +
		"<source file='%s'/><target dev='%s'/></disk>"
	guests := []struct{ name, device, file string }{
		{"cinder", fmt.Sprintf(disk, "disk", "raw", cinderFile, "vdb"), cinderFile},
		{"data", fmt.Sprintf(disk, "disk", "qcow2", "/srv/shared/head", "vdb"), data},
		{"floppy", fmt.Sprintf(disk, "floppy", "raw", floppy, "fda"), floppy},
	}
	for i, g := range guests {
		f.startOneAsNova(i, g.name, g.device)
	}
	f.run("adopt", "-nova-compute-off", "kvm1").ok().says("mount the storage").neverSays("declare that folder", "cp -p")
	f.apply()

	for _, g := range guests {
		address := "instance." + g.name
		f.run("migrate", "-auto-approve", address).exits(1).says("lacks "+g.file, "mount the storage").neverSays("cp -p")
		f.shellOn("kvm1", "cp -p "+g.file+" /srv/shared/copy")
		f.shellOn("kvm2", "cp -p /srv/shared/copy "+g.file)
		before := f.lab.Virsh("kvm1", "domid", f.instance(address).UUID)
		f.run("migrate", "-auto-approve", address).exits(1).says("has another file", g.file)
		f.run("migrate", "-cold", "-auto-approve", address).exits(1).says("has another file", g.file)
		same(f, "the run of "+g.name, []string{f.lab.Virsh("kvm1", "domid", f.instance(address).UUID)}, []string{before})
	}
	same(f, "the domains on kvm2", strings.Fields(f.lab.Virsh("kvm2", "list", "--all", "--name")), nil)
}

// TestEncryptedTPMMovesLive offers a destination without the secret, with a wrong one, and with the right one.
func TestEncryptedTPMMovesLive(t *testing.T) {
	tier.Of(t, tier.All)
	tooltest.Need(t, "swtpm")
	t.Parallel()
	const address = "instance.tpm"
	f := &fleet{t: t, lab: labtest.Up(t, 2), dir: t.TempDir(), config: t.TempDir()}
	setSecret := func(host, value string) {
		f.shellOn(host, "printf "+value+" >key; virsh secret-set-value "+tpmSecret+" --file key --plain")
	}
	f.shellOn("kvm1", `echo "<secret private='yes'><uuid>`+tpmSecret+`</uuid></secret>" |
		virsh secret-define /dev/stdin`)
	setSecret("kvm1", "passphrase")
	f.startOneAsNova(0, "tpm", "<tpm model='tpm-tis'><backend type='emulator' version='2.0'><encryption secret='"+
		tpmSecret+"'/></backend></tpm>")
	f.run("init", "-no-doctor", "-from", f.lab.Hosts[0].URI+","+f.lab.Hosts[1].URI, "-nova-compute-off").ok().
		says("lacks the secret " + tpmSecret)
	f.apply()
	id := f.instance(address).UUID
	identity := f.encryptedTPMIdentity("kvm1", id)
	runsOn := func(host, after string) {
		t.Helper()
		same(f, "its place after "+after, []string{f.instance(address).HostName,
			strings.TrimSpace(f.lab.Virsh(host, "domstate", id))}, []string{host, "running"})
		same(f, "its TPM after "+after, f.encryptedTPMIdentity(host, id), identity)
	}

	refused := f.run("migrate", "-auto-approve", address).exits(1).says("lacks the secret " + tpmSecret)
	advised := regexp.MustCompile("`(test -s key.*?)`").FindStringSubmatch(refused.err().Error())
	if advised == nil {
		t.Fatalf("no command in: %v", refused.err())
	}
	f.shellOn("kvm2", "printf wrong >key; "+advised[1])
	before := f.lab.Virsh("kvm1", "domid", id)
	t.Log(f.run("migrate", "-auto-approve", address).exits(1).err())
	runsOn("kvm1", "a wrong secret")
	same(f, "its run", []string{f.lab.Virsh("kvm1", "domid", id)}, []string{before})

	setSecret("kvm2", "passphrase")
	f.run("migrate", "-cold", "-auto-approve", address).exits(1).says("only in a live migration")
	f.run("drain", "-auto-approve", "kvm1").ok()
	runsOn("kvm2", "the drain")
	f.run("reboot", "-hard", "-auto-approve", address).ok()
	runsOn("kvm2", "a start")

	// Now nothing is copied, so that post-copy would be allowed.
	f.run("drain", "-undo", "-auto-approve", "kvm1").ok()
	f.write("more.np.hcl", "pool \"nas\" {\npath = \"/srv/shared\"\nshared = true\n}\n"+
		"migration { on_timeout = \"post-copy\" }")
	f.editBlock("tpm", "flavor ", "pool = pool.nas\n  flavor ")
	f.apply()
	setSecret("kvm1", "wrong")
	f.run("migrate", "-auto-approve", address).exits(1).says("without post-copy")
	runsOn("kvm2", "a wrong secret on its former host")
	setSecret("kvm1", "passphrase")
	f.run("migrate", "-auto-approve", address).ok()
	f.run("reboot", "-hard", "-auto-approve", address).ok()
	runsOn("kvm1", "the way back")
}

func (f *fleet) shellOn(host, script string) string {
	f.t.Helper()
	return f.lab.Exec(host, "sh", "-ec", "cd /var/lib/libvirt; "+script)
}

// encryptedTPMIdentity is tpmIdentity for a state that "passphrase" encrypts. It lets swtpm open a copy.
func (f *fleet) encryptedTPMIdentity(host, id string) []string {
	f.t.Helper()
	f.shellOn(host, `rm -rf opened; mkdir opened; cp swtpm/`+id+`/tpm2/*.permall opened
		cd opened; printf passphrase >key
		swtpm socket --tpm2 --daemon --tpmstate dir=$PWD --ctrl type=unixio,path=$PWD/ctrl \
			--key pwdfile=$PWD/key,mode=aes-256-cbc
		trap 'swtpm_ioctl --unix ctrl -s' EXIT
		swtpm_ioctl --unix ctrl -i; swtpm_ioctl --unix ctrl --save permanent plain`)
	content, err := os.ReadFile(filepath.Join(filepath.Dir(f.lab.Host(host).Local.Outside), "opened", "plain"))
	f.must(err)
	return f.endorsementKey(content)
}
