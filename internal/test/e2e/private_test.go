//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	privateGuest = "instance.web[0]"
	unprivileged = "user=libvirt-qemu"
	plainText    = `migration { native_tls = "never" }`
)

// newReadmeFleet writes the README's fleet with one small guest, which has a volume too. The lab's hosts are reached by
// ssh. Those of other releases have no ssh of their own, so their peers are reached by TCP.
func newReadmeFleet(t *testing.T, lab *labtest.Lab, image string) *fleet {
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir(), env: []string{"PATH=" + lab.SSHPath()}}
	text := regexp.MustCompile("(?s)```hcl\n(.*?)```").FindStringSubmatch(readPage(t, "README.md"))[1]
	text = regexp.MustCompile(`https://[^"]*`).ReplaceAllString(text, image)
	f.write("fleet.np.hcl", strings.NewReplacer(".example.org", "", "10.20.0", f.subnet(),
		"~/.ssh/id_ed25519.pub", filepath.Join(filepath.Dir(lab.Shared.Outside), "ssh", "key.pub"),
		"count     = 2", "count = 1", "2GiB", "128MiB", "10GiB", "128MiB",
		"autostart = true", "attach { volume = volume.data }\n# replica\n").Replace(text))
	f.write("volume.np.hcl", `volume "data" { size = "1GiB" }`)
	return f
}

// overheard is what has crossed a host's link.
type overheard struct {
	memory, disk bool
	fromHosts    int // bytes between the lab's hosts
}

// memoryMarker is nowhere but in the guest's memory. It is written in capitals only there.
const memoryMarker = "IN-THE-GUESTS-MEMORY"

// fillWithMarkers fills parts of the guest's memory and volume.
func (f *fleet) fillWithMarkers() {
	f.t.Helper()
	f.ask(privateGuest, "yes "+strings.ToLower(memoryMarker)+" | head -c 99999 | tr a-z A-Z >/marker")
	f.writeTo(privateGuest, 1, "write -P 0xd5 0 2M")
}

// overhear captures the link of a host while do runs.
func (f *fleet) overhear(host string, do func()) (heard overheard) {
	f.t.Helper()
	const allProtocols = syscall.ETH_P_ALL << 8 // in network byte order
	var fd int
	f.must(f.lab.Host(host).InNetwork(func() error {
		link, err := net.InterfaceByName("eth0")
		if err == nil {
			fd, err = syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, 0)
		}
		if err != nil {
			return err
		}
		return syscall.Bind(fd, &syscall.SockaddrLinklayer{Protocol: allProtocols, Ifindex: link.Index})
	}))
	defer syscall.Close(fd)
	// The kernel keeps all packets until they are read afterwards.
	f.must(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUFFORCE, 1<<29))
	do()
	isHost := map[string]bool{}
	for _, h := range f.lab.Hosts {
		isHost[h.Address] = true
	}
	for buffer := make([]byte, 1<<18); ; {
		n, _, err := syscall.Recvfrom(fd, buffer, syscall.MSG_DONTWAIT)
		if err != nil {
			return heard
		}
		packet := buffer[:n]
		heard.memory = heard.memory || bytes.Contains(packet, []byte(memoryMarker))
		heard.disk = heard.disk || bytes.Contains(packet, bytes.Repeat([]byte{0xd5}, 32))
		if n > 34 && isHost[net.IP(packet[26:30]).String()] && isHost[net.IP(packet[30:34]).String()] {
			heard.fromHosts += n
		}
	}
}

// sendsInPrivate fails unless do sends data from host to host, and none that can be read.
func (f *fleet) sendsInPrivate(what, host string, do func()) {
	f.t.Helper()
	if heard := f.overhear(host, do); heard.memory || heard.disk || heard.fromHosts < 1<<20 {
		f.t.Errorf("%s: %+v", what, heard)
	}
}

func (f *fleet) migrator(flags ...string) func() {
	return func() { f.run(append([]string{"migrate", "-auto-approve", privateGuest}, flags...)...).ok() }
}

// TestHostsTalkInPrivate captures a live move and the copies of a replica, with nothing set up.
func TestHostsTalkInPrivate(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", unprivileged), labtest.Traits("kvm2", unprivileged))
	f := newReadmeFleet(t, lab, lab.GuestImage())
	f.apply()
	f.fillWithMarkers()
	f.sendsInPrivate("a live move", "kvm2", f.migrator())

	f.write("migration.np.hcl", "migration { bandwidth = 1 }") // The first copy lasts until the strangers have tried.
	f.writeTo(privateGuest, 1, "write -P 0xd5 8M 64M")
	f.edit("fleet.np.hcl", "# replica", `replica { interval = "10s" }`)
	f.sendsInPrivate("a replica's first copy", "kvm2", func() {
		first := f.begin("apply", "-auto-approve")
		f.refusesStrangers()
		f.must(first.cmd.Process.Kill())
		first.wait()
		f.write("migration.np.hcl", "")
		f.awaitRound(privateGuest)
	})
	f.writeTo(privateGuest, 1, "write -P 0xd5 4M 2M")
	f.sendsInPrivate("a round", "kvm2", func() { f.awaitRound(privateGuest) })
}

// TestOtherMovesArePrivate captures the remaining kinds of copy, and shows that a capture finds plain text.
func TestOtherMovesArePrivate(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", unprivileged), labtest.Traits("kvm2", unprivileged))
	f := newReadmeFleet(t, lab, lab.GuestImage())
	f.edit("fleet.np.hcl", "# replica", `replica { interval = "10s" }`)
	f.apply()
	f.fillWithMarkers()
	f.sendsInPrivate("a move onto the replica", "kvm2", f.migrator())
	f.edit("fleet.np.hcl", `replica { interval = "10s" }`, "")
	f.apply()
	f.sendsInPrivate("a cold move", "kvm2", f.migrator("-cold"))
	f.fillWithMarkers()
	f.write("migration.np.hcl", plainText)
	f.apply()
	if heard := f.overhear("kvm2", f.migrator()); !heard.memory || !heard.disk {
		t.Errorf("the capture misses plain text: %+v", heard)
	}
}

// refusesStrangers asks for the disk that is arriving at the replica's host. Only another host's certificate gets it.
func (f *fleet) refusesStrangers() {
	f.t.Helper()
	source, dest := f.lab.Hosts[0], f.lab.Hosts[1]
	if !strings.Contains(f.lab.Virsh(source.Name, "list"), "-web") {
		source, dest = dest, source
	}
	trusting := f.t.TempDir() // has the authority's certificate, which is no secret
	var port string
	read := func(certificates string) error {
		args, options := []string{"info"}, "driver=nbd,export=drive-virtio-disk0,host="+dest.Address+",port="+port
		if certificates != "" {
			args = append(args, "--object", "tls-creds-x509,id=tls,endpoint=client,dir="+certificates)
			options += ",tls-creds=tls"
		}
		out, err := exec.CommandContext(within(f.t), "qemu-img", append(args, "--image-opts", options)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	// The copier's first port is for its memory. The guest has two disks, so the copy may end between two tries.
	f.retry(patience/1000, func() error {
		ports := regexp.MustCompile(`:(49\d\d\d) `).FindAllStringSubmatch(f.lab.Exec(dest.Name, "ss", "-Htln"), -1)
		if len(ports) != 2 {
			return fmt.Errorf("%s listens on %v", dest.Name, ports)
		}
		port = max(ports[0][1], ports[1][1])
		authority, err := os.ReadFile(filepath.Join(dest.Certificates.Outside, "ca-cert.pem"))
		f.must(err)
		f.must(os.WriteFile(filepath.Join(trusting, "ca-cert.pem"), authority, 0o600))
		if err := read(source.Certificates.Outside); err != nil {
			return err
		}
		if read("") == nil || read(trusting) == nil {
			f.t.Error("a client without a certificate gets the disk")
		}
		return read(source.Certificates.Outside)
	})
}

// reachPeersByTCP lets hosts without an ssh of their own log in to each other.
func (f *fleet) reachPeersByTCP() {
	var blocks string
	for _, h := range f.lab.Hosts {
		blocks += fmt.Sprintf("host %q {\n  uri = %q\n  peer_uri = %q\n}\n", h.Name, h.SSHURI(), h.URI)
	}
	text, err := os.ReadFile(filepath.Join(f.dir, "fleet.np.hcl"))
	f.must(err)
	f.write("fleet.np.hcl", regexp.MustCompile(`(?m)^host .*$`).ReplaceAllString(string(text), ""))
	f.write("hosts.np.hcl", blocks)
}

// TestReleasesTalkInPrivate sends a guest and its disks between Debian 11, 12 and 13, in both directions.
func TestReleasesTalkInPrivate(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	lab := labtest.Up(t, 3, labtest.Traits("kvm1", "release=bullseye", unprivileged),
		labtest.Traits("kvm2", unprivileged), labtest.Traits("kvm3", "release=trixie", unprivileged))
	f := newReadmeFleet(t, lab, lab.CounterImage())
	f.reachPeersByTCP()
	f.edit("fleet.np.hcl", "# replica", "host = host.kvm1")
	f.apply()
	f.edit("fleet.np.hcl", "host = host.kvm1", "")
	f.apply()
	f.writeTo(privateGuest, 1, "write -P 0xd5 0 2M")
	for _, kind := range [][]string{nil, {"-cold"}} {
		for to := range strings.FieldsSeq("kvm2 kvm3 kvm1 kvm3 kvm2 kvm1") {
			f.sendsInPrivate(fmt.Sprint("the move to ", to, kind), to, f.migrator(append(kind, "-to", to)...))
		}
	}
	lab.Exec("kvm1", "qemu-io", "-r", "-U", f.status().Volumes[0].Path, "-c", "read -q -P 0xd5 0 2M")
}

// TestChangeOfKeysSparesTheGuest has GnuTLS change its keys as often within MiB as it otherwise does within 100 GiB.
func TestChangeOfKeysSparesTheGuest(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 2)
	library := filepath.Join(lab.Shared.Outside, "rekey.so")
	if out, err := exec.Command("cc", "-shared", "-fPIC", "-o", library, "testdata/rekey.c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Setenv("LD_PRELOAD", library) // libvirtd passes it on to QEMU.
	for _, h := range lab.Hosts {
		lab.StopLibvirtd(h.Name)
		lab.StartLibvirtd(h.Name)
	}
	t.Setenv("LD_PRELOAD", "")
	f := newReadmeFleet(t, lab, lab.GuestImage())
	f.apply()
	f.ask(privateGuest, "yes | head -c 30000000 >/filler")
	f.writeTo(privateGuest, 1, "write -P 0xd5 0 512M")
	changes := func() int {
		logs := `find /var/log/libvirt/qemu -name "*.log" -exec cat {} +`
		return strings.Count(lab.Exec("kvm1", "sh", "-c", logs)+lab.Exec("kvm2", "sh", "-c", logs), "the key changes")
	}
	before := f.ticks(privateGuest)
	for _, kind := range [][]string{nil, nil, {"-cold"}} {
		f.ranOn(before)
		earlier := changes()
		moved := f.run(append([]string{"migrate", "-auto-approve", privateGuest}, kind...)...).ok()
		if n := changes() - earlier; n < 6 || strings.Contains(moved.stderr, "the controller") {
			t.Errorf("the key changed %d times in this move:\n%s", n, moved.stderr)
		}
	}
	lab.Exec(f.instance(privateGuest).HostName, "qemu-io", "-r", "-U", f.status().Volumes[0].Path,
		"-c", "read -q -P 0xd5 0 512M")
}

// TestLifeOfCertificates follows them through a takeover, a reinstallation, the site's own, and a host's departure.
func TestLifeOfCertificates(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", unprivileged), labtest.Traits("kvm2", unprivileged, "names=none"))
	f := newReadmeFleet(t, lab, lab.CounterImage())
	f.reachPeersByTCP()
	f.apply()
	f.writeTo(privateGuest, 1, "write -P 0xd5 0 2M")
	f.run("doctor").says("the next move places certificates")
	describe := func() string {
		const script = "cd /etc/pki/qemu && stat -c '%n %a %U %y' * && cat *"
		return lab.Exec("kvm1", "sh", "-c", script) + lab.Exec("kvm2", "sh", "-c", script)
	}
	thereAndBack := func(when string) {
		f.sendsInPrivate(when, "kvm2", f.migrator())
		f.sendsInPrivate(when, "kvm2", f.migrator())
	}
	thereAndBack("at first")
	placed := describe()
	if thereAndBack("later"); describe() != placed || strings.Count(placed, "-key.pem 400 libvirt-qemu") != 4 {
		t.Errorf("the files were:\n%s\nand are:\n%s", placed, describe())
	}
	f.loseRecord()
	f.apply()
	thereAndBack("after a takeover")
	spare := lab.Hosts[0]
	if f.instance(privateGuest).HostName == spare.Name {
		spare = lab.Hosts[1]
	}
	f.reinstall(spare)
	f.apply()
	thereAndBack("after a reinstallation")

	// The site replaces one file on one host. That suits no other host, and is left as it is.
	lab.Exec(spare.Name, "sh", "-ec", `cd /srv/shared; new="openssl req -x509 -nodes -newkey rsa:2048"
		$new -subj /CN=site -keyout ca.key -out ca.pem; cat ca.pem >/etc/pki/qemu/ca-cert.pem`)
	placed = describe()
	f.run("migrate", "-auto-approve", privateGuest).exits(1).says("the site's own certificates", `native_tls = "never"`)
	f.run("doctor").says(spare.Name + " has the site's own certificates")
	if heard := f.overhear("kvm2", f.migrator("-cold")); heard.disk || heard.fromHosts > 1<<20 || describe() != placed {
		t.Errorf("a cold move without certificates: %+v", heard)
	}
	for _, h := range lab.Hosts {
		lab.Exec(h.Name, "sh", "-ec", `cd /etc/pki/qemu; rm *; cp /srv/shared/ca.pem ca-cert.pem
			openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=host -CA ca-cert.pem -CAkey /srv/shared/ca.key \
				-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:`+h.Address+` -keyout server-key.pem -out server-cert.pem
			cp server-key.pem client-key.pem; cp server-cert.pem client-cert.pem; chown libvirt-qemu *`)
	}
	placed = describe()
	if thereAndBack("with the site's own"); describe() != placed {
		t.Errorf("the site's files were:\n%s\nand are:\n%s", placed, describe())
	}

	for _, h := range lab.Hosts {
		f.must(os.RemoveAll(h.Certificates.Outside))
	}
	f.sendsInPrivate("without the site's own", "kvm2", f.migrator())
	f.run("trash", "delete", "-all", "-confirm", f.status().Fleet).ok() // It would keep the host in the fleet.
	f.editSpec(`(?s)host "`+spare.Name+`" \{.*?\}`, "")
	f.apply()
	if left, _ := os.ReadDir(spare.Certificates.Outside); len(left) > 0 {
		t.Errorf("a host that has left keeps %v", left)
	}
}

// TestUpgradeEncryptsReplicas takes three servers of the previous release, whose rounds can be read, to this one.
func TestUpgradeEncryptsReplicas(t *testing.T) {
	tier.Of(t, tier.All)
	previous, err := tooltest.Release("7f2c0948")
	if err != nil {
		t.Fatal(err)
	}
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", unprivileged), labtest.Traits("kvm2", unprivileged))
	lab.UseSSH()
	f := newReadmeFleet(t, lab, lab.CounterImage())
	f.edit("fleet.np.hcl", "# replica", `replica { interval = "10s" }`)
	f.write("name.np.hcl", `novaplan { fleet = "e2e" }`)
	f.program = previous
	c := serveByTrio(f)
	f.apply()
	f.writeTo(privateGuest, 1, "write -P 0xd5 64M 64M")
	f.awaitRound(privateGuest)
	round := func(offset string) func() {
		return func() {
			f.writeTo(privateGuest, 1, "write -P 0xd5 "+offset+" 2M")
			f.awaitRound(privateGuest)
		}
	}
	if heard := f.overhear("kvm2", round("0")); !heard.disk {
		t.Fatalf("the capture misses plain text: %+v", heard)
	}
	for i, m := range c.members {
		c.restart(m, func() { m.program = "" })
		c.lead(m)
		// An upgraded leader encrypts at once, and sends only the difference.
		heard := f.overhear("kvm2", round(fmt.Sprint(4*i+4, "M")))
		if heard.disk || heard.fromHosts < 2<<20 || heard.fromHosts > 32<<20 {
			t.Errorf("the first round of %s: %+v", m.name, heard)
		}
	}
	f.program = ""
	if history := f.run("history", "-all").ok().stdout; regexp.MustCompile(`fail|the controller`).MatchString(history) {
		t.Errorf("a round was missed:\n%s", history)
	}
	f.run("migrate", "-auto-approve", privateGuest).ok().says("onto its replica")
	lab.Exec(f.instance(privateGuest).HostName, "qemu-io", "-r", "-U", f.status().Volumes[0].Path,
		"-c", "read -q -P 0xd5 0 2M", "-c", "read -q -P 0xd5 4M 2M", "-c", "read -q -P 0xd5 12M 2M")
}
