//go:build lab

package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// nasBlock is a guest with an agent. The lab's guest has no chpasswd, and its sshd takes no passwords, so the user data
// adds both.
const nasBlock = `
keypair "me" { public_key = file("key1.pub") }
instance "nas" {
  vcpus     = 1
  ram       = "192MiB"
  disk      = "128MiB"
  image     = image.linux
  pool      = pool.local
  keypair   = keypair.me
  autostart = true
  nic { network = network.lan }
  user_data = <<-EOT
    #!/bin/sh
    cat >/bin/chpasswd <<'END'
    #!/bin/sh
    IFS=: read -r user password
    sed -i "s|^$user:[^:]*|$user:$(mkpasswd -m sha256 "$password")|" /etc/passwd
    END
    chmod +x /bin/chpasswd
    (until pidof dropbear; do sleep 1; done; dropbear -R -p 2222; /lib/agent) >/dev/null 2>&1 &
  EOT
  # more
}
`

// month is a fleet of one host and one guest, without a server.
type month struct {
	*fleet
	ip string
}

// TestFirstMonth does what a new user meets after the first guest.
func TestFirstMonth(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	m := &month{fleet: newLinuxFleet(t, 1, nasBlock)}
	for _, name := range []string{"key1", "key2", "other"} {
		m.must(exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(m.dir, name)).Run())
	}
	m.apply()
	m.ip = m.instance("instance.nas").NICs[0].IP
	m.runs("key1", "echo kept >/data/note; sync")
	m.getsDevices()
	m.survivesPowerCut()
	m.getsKeyAndPassword()
	m.downloads()
	m.staysStopped()
}

func (m *month) add(lines string) { m.edit("instances.np.hcl", "# more", lines+"\n# more") }

func (m *month) key(name string) ssh.AuthMethod {
	text, err := os.ReadFile(filepath.Join(m.dir, name))
	m.must(err)
	signer, err := ssh.ParsePrivateKey(text)
	m.must(err)
	return ssh.PublicKeys(signer)
}

// try runs a command in the guest, as the user debian.
func (m *month) try(port string, login ssh.AuthMethod, command string) (string, error) {
	client, err := ssh.Dial("tcp", m.ip+":"+port, &ssh.ClientConfig{User: "debian", Auth: []ssh.AuthMethod{login},
		HostKeyCallback: ssh.InsecureIgnoreHostKey(), Timeout: 5 * time.Second})
	if err != nil {
		return "", err
	}
	defer client.Close()
	session, err := client.NewSession()
	if err != nil {
		return "", err
	}
	out, err := session.CombinedOutput("export PATH=/bin; " + command)
	return strings.TrimSpace(string(out)), err
}

// runs waits until a key logs in, and returns the output of a command.
func (m *month) runs(key, command string) (out string) {
	m.t.Helper()
	m.retry(time.Second, func() (err error) {
		if out, err = m.try("22", m.key(key), command); errors.As(err, new(*ssh.ExitError)) {
			m.t.Fatalf("%s: %v: %s", command, err, out)
		}
		return err
	})
	return out
}

const hostFolder = "/var/lib/libvirt/media"

func (m *month) getsDevices() {
	m.mapLUN("lun!")("kvm1")
	m.lab.Exec("kvm1", "sh", "-ec", `mkdir "$0"; cp -a /dev/disk "$0"`, // It is to be there after a boot too.
		filepath.Join(m.lab.Host("kvm1").Socket, "../../udev"))
	m.lab.Exec("kvm1", "sh", "-ec", `mkdir -p "$0"; echo film >"$0/film"`, hostFolder)
	m.add(fmt.Sprintf("device \"data\" { disk = %q }\ndevice \"media\" {\nfolder = %q\nallow_setuid = true\n}",
		lunPath, hostFolder+"-typo"))
	if r := m.run("apply", "-auto-approve"); r.code == 0 || !strings.Contains(r.stdout+r.stderr, "lacks the folder") {
		m.t.Fatalf("a folder that isn't there: %+v", r)
	}
	m.edit("instances.np.hcl", "-typo", "")
	m.follow(m.apply(), "^reboot").ok()
	m.usesDevices("first")
	m.settled()
}

// usesDevices reads and writes the host's disk and folder in the guest.
func (m *month) usesDevices(word string) {
	m.t.Helper()
	got := m.runs("key1", `insmod /lib/modules/fuse.ko; insmod /lib/modules/virtiofs.ko
		mount -t virtiofs media /mnt && cat /mnt/film && echo `+word+` >/mnt/from-guest || exit
		disk=/dev/$(grep -lx data /sys/block/*/serial | cut -d/ -f4)
		head -c 4 $disk && printf %-512s `+word+` | dd of=$disk seek=1 conv=fsync 2>/dev/null`)
	onHost := m.lab.Exec("kvm1", "sh", "-ec", `cat "$0/from-guest"; dd if="$1" skip=1 count=1 status=none`,
		hostFolder, lunPath)
	if got != "film\nlun!" || strings.Join(strings.Fields(onHost), " ") != word+" "+word {
		m.t.Errorf("the guest has read %q, and its host %q", got, onHost)
	}
}

// survivesPowerCut runs no novaplan between the cut and the login.
func (m *month) survivesPowerCut() {
	m.lab.KillHost("kvm1")
	m.lab.StartLibvirtd("kvm1")
	if got := m.runs("key1", "cat /data/note /data/boots"); got != "kept\n3" {
		m.t.Errorf("after the power cut, its note and its count of boots are %q", got)
	}
	m.usesDevices("second")
	m.settled()
}

func (m *month) getsKeyAndPassword() {
	other, err := os.ReadFile(filepath.Join(m.dir, "other.pub"))
	m.must(err)
	m.runs("key1", fmt.Sprintf("echo %q >>/root/.ssh/authorized_keys", strings.TrimSpace(string(other))))
	m.edit("instances.np.hcl", "key1.pub", "key2.pub")
	if r := m.run("plan"); !strings.Contains(r.stdout+r.stderr, "keypair_user") {
		m.t.Errorf("the plan doesn't say how the key gets in: %+v", r)
	}
	m.add(`keypair_user = "debian"`)
	m.retry(time.Second, func() error {
		_, err := m.lab.TryVirsh("kvm1", "domtime", m.instance("instance.nas").Domain)
		return err
	})
	m.apply()
	for key, want := range map[string]bool{"key1": false, "key2": true, "other": true} {
		if _, err := m.try("22", m.key(key), "true"); (err == nil) != want {
			m.t.Errorf("a login with %s: %v", key, err)
		}
	}
	m.settled()

	const password = "correct horse 7"
	p := m.begin("passwd", "debian@nas")
	_, err = io.WriteString(p.stdin, password+"\n")
	m.must(errors.Join(err, p.stdin.Close()))
	p.wait().ok()
	for try, want := range map[string]bool{password: true, "wrong": false} {
		if _, err := m.try("2222", ssh.Password(try), "true"); (err == nil) != want {
			m.t.Errorf("a login with the password %q: %v", try, err)
		}
	}
	if found, _ := exec.Command("grep", "-rl", password, m.dir, m.config).Output(); len(found) > 0 {
		m.t.Errorf("the password is in %s", found)
	}
}

// downloads takes the disk of the running guest, compares it with the guest's own, and boots it.
func (m *month) downloads() {
	in, file := m.instance("instance.nas"), filepath.Join(m.dir, "nas.qcow2")
	m.runs("key2", "echo downloaded >/data/note; kill $(pidof ticker) 2>/dev/null; mount -o remount,ro /data; sync")
	m.run("download", "nas", file).ok()
	own := m.lab.Exec("kvm1", "sh", "-ec", `qemu-img convert -U -O raw "$(virsh -q domblklist "$0" |
		awk '$1 == "vda" { print $2 }')" /var/lib/libvirt/own.raw; sha256sum </var/lib/libvirt/own.raw`, in.Domain)
	m.shell(`qemu-img convert -O raw "$0" "$0.raw"; [ "$(sha256sum <"$0.raw")" = "$1" ]`, file, strings.TrimSpace(own))
	m.write("copy.np.hcl", `image "nas" { source = "nas.qcow2" }
		instance "copy" {
		  flavor  = flavor.tiny
		  image   = image.nas
		  keypair = keypair.me
		  nic { network = network.lan }
		}`)
	m.apply()
	boots := month{m.fleet, m.instance("instance.copy").NICs[0].IP}
	if got := boots.runs("key2", "cat /data/note"); got != "downloaded" {
		m.t.Errorf("the copy has the note %q", got)
	}
}

func (m *month) staysStopped() {
	m.run("stop", "-auto-approve", "nas").ok()
	m.lab.KillHost("kvm1")
	m.lab.StartLibvirtd("kvm1")
	on := m.lab.Virsh("kvm1", "list", "--name") + m.lab.Virsh("kvm1", "list", "--all", "--autostart", "--name")
	if strings.TrimSpace(on) != "" {
		m.t.Errorf("the stopped guest starts with its host: %s", on)
	}
}
