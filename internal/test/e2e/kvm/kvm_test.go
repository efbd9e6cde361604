//go:build lab

package kvm

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestKVM follows one fleet through its life. Boots are expensive, so each check uses what those before it have left.
func TestKVM(t *testing.T) {
	tier.Of(t, tier.Manual)
	runChecks(t, "", []check{
		{"readme", firstFleet}, {"private", privateDrain}, {"console", consoles}, {"nfs", squashedPool},
		{"doctor", doctor}, {"nic", firstNIC},
		{"vlan", filteredVLAN}, {"drain", liveDrain}, {"backup", backupAndRestore}, {"powercut", powerCut},
		{"disks", changedDisks}, {"debian", debianLogin}, {"server", packagedServer}, {"served", servedChanges},
		{"cold", coldMove}, {"display", displays},
	})
}

type check struct {
	name string
	run  func(fleet)
}

var (
	debFile = flag.String("deb", "", "the Debian package to test")
	keptAs  = flag.String("keep", "", "the name of machines that outlive the test")
)

// runChecks runs checks until one fails, on machines whose name has the suffix. They boot only if a check is selected.
// The options are those of the script machines.
func runChecks(t *testing.T, suffix string, checks []check, options ...string) {
	deb := *debFile
	if deb == "" {
		t.Fatal("needs -deb, which make test-kvm builds")
	}
	var f fleet
	for _, check := range checks {
		passed := t.Run(check.name, func(sub *testing.T) {
			f.T = sub
			if f.name == "" {
				f.up(t, deb, suffix, options)
			}
			check.run(f)
		})
		f.T = t
		if !passed {
			for _, host := range hosts {
				out, _ := f.machines("exec", host, hostErrors).CombinedOutput()
				t.Logf("%s:\n%s", host, out)
			}
			return
		}
	}
}

const hostErrors = "journalctl -p err -u libvirtd | grep -vE 'End of|np-absent' | tail -n 8; dmesg | grep DENIED"

var hosts = []string{"kvm1", "kvm2"}

const (
	web = "instance.web[0]" // has a local disk
	db  = "instance.db"     // has its disk on NFS
)

const smallFleet = `host "kvm1" { uri = "qemu+ssh://root@kvm1.example.org/system" }
host "kvm2" { uri = "qemu+ssh://root@kvm2.example.org/system" }
flavor "small" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "64MiB"
}
image "debian" { source = %q }
network "lan" { bridge = "br0" }
instance "web" {
  count  = 3
  flavor = flavor.small
  image  = image.debian
  nic { network = network.lan }
}
`

// readme returns a fleet like the README's, with the lab's small guest. Edits are pairs of a text and its replacement.
func (f fleet) readme(edits ...string) string {
	f.Helper()
	text := fmt.Sprintf(smallFleet, f.output(exec.Command(f.repo+"/examples/lab/lab", "guest")))
	for i := 0; i < len(edits); i += 2 {
		f.want(text, edits[i])
	}
	return strings.NewReplacer(edits...).Replace(text)
}

// setModes writes the README's fleet as it has grown: with modes for the hosts, two pools, and only one web server.
func (f fleet) setModes(modes ...string) {
	f.Helper()
	edits := []string{"count  = 3", "count = 1\n  pool = pool.local"}
	for i, mode := range modes {
		uri := `uri = "qemu+ssh://root@` + hosts[i] + `.example.org/system"`
		edits = append(edits, uri, fmt.Sprintf("\n  %s\n  mode = %q\n", uri, mode))
	}
	f.write("fleet.np.hcl", f.readme(edits...)+`
pool "local" { path = "/var/lib/libvirt/images" }
pool "nfs" {
  path   = "/srv/vms"
  shared = true
}
`)
}

// setDB writes the guest on NFS, with more lines in its block.
func (f fleet) setDB(lines string) {
	f.write("db.np.hcl", `
instance "db" {
  flavor = flavor.small
  image  = image.debian
  pool   = pool.nfs
  backup {
    interval = "24h"
    pool     = pool.nfs
  }
  `+lines+"\n}\n")
}

func firstFleet(f fleet) {
	f.write("fleet.np.hcl", f.readme())
	f.apply()
	all, used := f.instances(), map[string]bool{}
	for _, in := range all {
		f.wantConfinedKVM(in)
		used[in.HostName] = true
	}
	if len(all) != 3 || len(used) != 2 {
		f.Fatalf("want three guests on two hosts: %+v", all)
	}
	f.settled()
}

func consoles(f fleet) {
	for _, in := range f.instances() {
		f.awaitBoot(in)
		f.want(f.inGuest(in.Address, "hostname; dmesg | grep Hypervisor"), in.Name, "Hypervisor detected: KVM")
	}
}

// mountPool mounts kvm1's export, and checks that root is squashed there.
func (f fleet) mountPool(host string) {
	f.Helper()
	f.want(f.on(host, `mkdir -p /srv/vms; mountpoint -q /srv/vms || mount -t nfs4 kvm1:/srv/export /srv/vms
		cd /srv/vms; touch probe; stat -c owner=%u probe; rm probe; findmnt /srv/vms`), "owner=64055", "vers=4")
}

// exportPool shares a folder of kvm1 as docs/hosts/storage.md recommends.
func (f fleet) exportPool() {
	f.on("kvm1", `install -d -o 64055 -g 64055 -m 750 /srv/export
		echo '/srv/export 10.99.0.0/24(rw,anonuid=64055,anongid=64055)' >/etc/exports; systemctl start nfs-server`)
	for _, host := range hosts {
		f.mountPool(host)
	}
}

// squashedPool boots a guest from NFS.
func squashedPool(f fleet) {
	f.exportPool()
	f.setModes("active", "active")
	f.setDB("host = host.kvm1")
	f.apply()
	in := f.instances()[db]
	f.wantConfinedKVM(in)
	f.awaitBoot(in)
	f.want(f.on("kvm1", "stat -c %a:%u /srv/export/np-"+in.UUID+"-root*"), "600:64055")
}

func doctor(f fleet) { f.run("doctor") }

// raiseNIC is a script that waits for the guest's card with a MAC, and gives it an address.
func raiseNIC(mac, address string) string {
	return "cd /sys/class/net; until n=$(grep -l " + mac + " */address); do sleep 1; done; " +
		"ifconfig ${n%/*} " + address + " netmask 255.255.255.0"
}

// firstNIC plugs a card into a guest that started without one, so that its AppArmor profile lacks /dev/vhost-net.
func firstNIC(f fleet) {
	boot := f.inGuest(db, bootID)
	f.setDB("nic { network = network.lan }")
	f.apply()
	f.want(f.inGuest(db, raiseNIC(f.instances()[db].NICs[0].MAC, "10.99.0.100")+"; "+bootID), boot)
	f.on("kvm2", "ping -c 1 -w 120 10.99.0.100")
	f.settled()
}

const bootID = "cat /proc/sys/kernel/random/boot_id"

const vlan = `
network "tagged" {
  bridge          = "br0"
  vlan_filtering  = true
  cidr            = "10.99.100.0/24"
  allocation_pool = ["10.99.100.100", "10.99.100.199"]
}
security_group "db" {
  ingress {
    protocol = "tcp"
    ports    = [%s]
  }
}
`

// joinVLAN sets a host up as docs/guests/networks.md says, and gives it an address of its own in the VLAN.
func (f fleet) joinVLAN(host string) {
	f.Helper()
	f.on(host, `ip link set br0 type bridge vlan_filtering 1; bridge vlan add dev eth0 vid 100
		modprobe br_netfilter; sysctl net.bridge.bridge-nf-filter-vlan-tagged=1
		bridge vlan add dev br0 vid 100 self; ip link show v100 || ip link add v100 up link br0 type vlan id 100
		ip addr replace 10.99.100.1${HOSTNAME#kvm}/24 dev v100`)
}

// knock is a script that prints what a port of db says in the VLAN, or "silent".
func knock(port, seconds int) string {
	return fmt.Sprintf("timeout %d bash -c 'head -n 1 </dev/tcp/10.99.100.100/%d' || { [ $? = 124 ] && echo silent; }",
		seconds, port)
}

// wantOnlyPort80 knocks from a host other than db's, so that tagged frames cross the wire.
func (f fleet) wantOnlyPort80(from string) {
	f.Helper()
	f.want(f.on(from, knock(80, 120)), "hello")
	f.want(f.on(from, knock(81, 10)), "silent")
}

func filteredVLAN(f fleet) {
	for _, host := range hosts {
		f.joinVLAN(host)
	}
	f.write("vlan.np.hcl", fmt.Sprintf(vlan, "80, 81"))
	f.setDB(`security_groups = [security_group.db]
  nic { network = network.lan }
  nic {
    network  = network.tagged
    vlan     = 100
    fixed_ip = "10.99.100.100"
  }`)
	f.apply()
	f.inGuest(db, raiseNIC(f.instances()[db].NICs[1].MAC, "10.99.100.100")+
		"; for p in 80 81; do nc -ll -p $p -e echo hello &>/dev/null & until netstat -ltn | grep :$p; do :; done; done")
	f.want(f.on("kvm2", knock(81, 120)), "hello")
	f.write("vlan.np.hcl", fmt.Sprintf(vlan, "80"))
	f.apply()
	f.wantOnlyPort80("kvm2")
}

// liveDrain empties kvm1 while both guests append numbers to a file. None may be lost.
func liveDrain(f fleet) {
	boots := map[string]string{}
	for address, in := range f.instances() {
		if in.HostName != "kvm1" {
			f.run("migrate", "-to", "kvm1", address)
		}
		boots[address] = f.inGuest(address, bootID+`; rm -f /stop /last; `+
			`(until [ -e /stop ]; do echo $((++n)); sleep 3; done; echo $n >/last) &>/data/numbers & :`)
	}
	f.setModes("drain", "active")
	f.want(f.apply(), "2 to migrate (2 live)")
	for address, in := range f.instances() {
		f.want(in.HostName, "kvm2")
		f.wantConfinedKVM(in)
		f.want(f.inGuest(address, bootID+"; touch /stop; until [ -s /last ]; do sleep 1; done; sync; "+
			"echo 3 >/proc/sys/vm/drop_caches; seq $(cat /last) | cmp - /data/numbers"), boots[address])
	}
	if left := f.on("kvm1", "virsh list --all --name"); left != "" {
		f.Errorf("kvm1 still has %s", left)
	}
	f.wantOnlyPort80("kvm1")
	f.settled()
}

// backupAndRestore restores a chain of a full and an incremental backup of the running guest.
func backupAndRestore(f fleet) {
	f.inGuest(db, "echo one >/data/a; sync")
	f.run("backup", db)
	f.inGuest(db, "echo two >/data/b; sync")
	f.run("backup", db)
	f.want(f.run("backup", "list"), "incremental")
	f.inGuest(db, "rm /data/a /data/b; sync")
	f.run("restore", "-auto-approve", db)
	in := f.instances()[db]
	f.awaitBoot(in)
	// Since this start, the NICs that were plugged in have the kernel's backend.
	f.want(f.qemuOf(in), "vhost-net")
	f.want(f.inGuest(db, "cat /data/a /data/b"), "one two")
}

// powerCut ends kvm2 with its page cache, and with its locks still held on the NFS server.
func powerCut(f fleet) {
	for _, address := range []string{web, db} {
		f.inGuest(address, "echo last words >/data/c; sync")
	}
	f.output(f.machines("power-off", "kvm2"))
	f.setModes("active", "fenced")
	f.apply()
	in := f.instances()[db]
	f.want(in.HostName+" "+in.State, "kvm1 running")
	f.output(f.machines("up"))
	f.awaitBoot(in)
	f.want(f.inGuest(db, "cat /data/c"), "last words")

	f.mountPool("kvm2")
	f.joinVLAN("kvm2")
	f.setModes("active", "active")
	f.apply()
	in = f.instances()[web]
	if all := f.on("kvm2", "virsh list --all --name"); all != in.Domain {
		f.Errorf("kvm2 has %q, want only %s", all, in.Domain)
	}
	f.awaitBoot(in)
	f.want(f.inGuest(web, "cat /data/c"), "last words")
	f.settled()
}

// changedDisks gives a confined QEMU files that it didn't start with: a snapshot's copy, and a volume.
func changedDisks(f fleet) {
	f.run("snapshot", "-all-disks=false", web)
	f.write("volume.np.hcl", "volume \"data\" {\n  size = \"16MiB\"\n  pool = pool.nfs\n}\n")
	before := f.read(f.path("db.np.hcl"))
	f.write("db.np.hcl", strings.Replace(before, "backup {", "attach { volume = volume.data }\n  backup {", 1))
	f.apply()
	f.inGuest(db, "until [ -b /dev/vdb ]; do sleep 1; done; echo on-the-volume >/dev/vdb; sync")
	f.write("db.np.hcl", before)
	f.apply()
	f.on("kvm1", "grep -l on-the-volume /srv/export/*")
}

const debian = `
image "debian-13" { source = %q }
keypair "ops" { public_key = %q }
flavor "medium" {
  vcpus = 1
  ram   = "384MiB"
  disk  = "2GiB"
}
network "office" {
  bridge          = "br0"
  cidr            = "10.99.0.0/24"
  allocation_pool = ["10.99.0.150", "10.99.0.199"]
}
instance "real" {
  flavor  = flavor.medium
  image   = image.debian-13
  pool    = pool.local
  keypair = keypair.ops
  nic { network = network.office }
}
`

// debianLogin runs the line that apply prints. The address, the user, the key and the name are cloud-init's work.
func debianLogin(f fleet) {
	key := strings.TrimSpace(f.read(f.dir + "/base/key.pub"))
	f.write("debian.np.hcl", fmt.Sprintf(debian, f.output(f.machines("guest")), key))
	f.want(f.apply(), "novaplan ssh real")
	in := f.instances()["instance.real"]
	f.wantConfinedKVM(in)
	f.awaitSerial(in, "Cloud-init .* finished")
	login := f.machines("run", "ssh", "debian@"+in.Addresses[0])
	login.Stdin = strings.NewReader(`echo $USER@$HOSTNAME; cat /etc/os-release
		until cat /run/cloud-init/result.json; do sleep 1; done`)
	f.want(f.output(login), "debian@real", "trixie", `"errors": []`)
	f.must(os.Remove(f.path("debian.np.hcl")))
	f.apply()
}

// moveToServers makes kvm1 a server, with the commands of docs/servers/servers.md. kvm2 joins, and is removed again,
// because emulated hosts that run guests answer too slowly to keep a leader.
func (f fleet) moveToServers() {
	archive := f.dir + "/fleet.snapshot"
	f.run("operator", "move", "-to", "https://10.99.0.11:8440", "-out", archive, "-with-key")
	first := f.machines("exec", "kvm1", "novaplan server init -servers 2 -address 10.99.0.11 -from - 2>&1")
	first.Stdin = strings.NewReader(f.read(archive))
	printed := f.output(first)
	f.Log(printed)
	f.want(printed, "Server kvm1 is running.")
	token := func(prefix string) string { return regexp.MustCompile(prefix + `\S+`).FindString(printed) }
	f.want(f.on("kvm2", "novaplan server join "+token("npj1_")+" 2>&1"), "Server kvm2 is running.")
	f.on("kvm1", "until novaplan operator raft delete kvm2 -addr /var/lib/novaplan/sock; do sleep 1; done")
	f.run("login", token("npl1_"))
	f.run("server", "authorize")
}

// packagedServer moves the record to the package's service. From then on, every login to a host comes from inside the
// unit's sandbox.
func packagedServer(f fleet) {
	for _, host := range hosts {
		f.send(f.deb, host, "novaplan.deb")
		f.on(host, "dpkg -i novaplan.deb")
	}
	if !f.hasMoved() {
		f.moveToServers()
	}
	f.run("doctor")
}

// servedChanges has the service create, migrate and back up. The image is uploaded to it.
func servedChanges(f fleet) {
	boot := f.inGuest(db, bootID)
	f.setModes("drain", "active")
	f.write("spare.np.hcl", `
instance "spare" {
  flavor = flavor.small
  image  = image.debian
  pool   = pool.local
  state  = "stopped"
}`)
	f.want(f.apply(), "1 instance to create", "1 to migrate (1 live)")
	f.want(f.inGuest(db, bootID), boot)
	f.run("backup", db)
	f.settled()
	f.want(f.on("kvm1", "systemctl show -p NRestarts novaplan; cat /proc/$(pgrep -ou novaplan -x ssh)/{status,cgroup}"),
		"NRestarts=0", "NoNewPrivs:\t1", "Seccomp:\t2", "novaplan.service")
}

// coldMove has two confined QEMUs copy a local disk between them.
func coldMove(f fleet) {
	f.setModes("active", "active")
	f.apply()
	in := f.instances()["instance.spare"]
	root := " /var/lib/libvirt/images/np-" + in.UUID + "-root*"
	to := map[string]string{"kvm1": "kvm2", "kvm2": "kvm1"}[in.HostName]
	f.on(in.HostName, "qemu-io -c 'write -P 7 32M 2M'"+root)
	if strings.Contains(f.run("migrate", "-to", to, in.Address), "through the controller") {
		f.Error("the disk didn't go from host to host")
	}
	f.on(to, "qemu-io -r -c 'read -P 7 32M 2M'"+root)
}

// wantVNC connects to a guest's display as a viewer would.
func (f fleet) wantVNC(address string) {
	f.Helper()
	proxy := f.command("console", "-vnc", address)
	proxy.Stderr = f.Output()
	out, err := proxy.StdoutPipe()
	f.must(err)
	f.must(proxy.Start())
	defer proxy.Wait()
	defer proxy.Process.Signal(os.Interrupt)
	where, err := bufio.NewReader(out).ReadString('\n')
	f.must(err)
	f.want(f.output(f.machines("run", "bash", "-c", "head -n 1 </dev/tcp/"+strings.Replace(where, ":", "/", 1))), "RFB")
}

// displays comes last, because libvirt doesn't listen on TCP as shipped. Over TCP, a guest that started with a port
// gets a socket in addition, and one that starts now has only a socket.
func displays(f fleet) {
	f.wantVNC(web)
	for _, host := range hosts {
		f.on(host, `echo 'auth_tcp = "none"' >>/etc/libvirt/libvirtd.conf
			systemctl stop libvirtd{.socket,}; systemctl start libvirtd{-tcp.socket,.socket,}`)
	}
	f.write("fleet.np.hcl", strings.ReplaceAll(f.read(f.path("fleet.np.hcl")), "qemu+ssh://root@", "qemu+tcp://"))
	f.write("spare.np.hcl", strings.Replace(f.read(f.path("spare.np.hcl")), "stopped", "running", 1))
	f.apply()
	f.wantVNC(web)
	f.wantVNC("instance.spare")
	in := f.instances()["instance.spare"]
	f.want(f.on(in.HostName, "virsh dumpxml "+in.Domain), "<listen type='socket'")
}
