//go:build lab

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	tpmSecret   = "457eb676-33da-42ec-9a8c-000000000001"
	luksSecret  = "457eb676-33da-42ec-9a8c-000000000002"
	cinderShare = "/var/lib/libvirt/nova/mnt/0123456789abcdef0123456789abcdef"
	cinderFile  = cinderShare + "/volume-9d0e8c55-0000-4000-8000-000000000001"
)

// TestNovasGuestsReturnOrAreNamed reboots a host before and after the remedies that status advises.
func TestNovasGuestsReturnOrAreNamed(t *testing.T) {
	tier.Of(t, tier.All)
	tooltest.Need(t, "swtpm")
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 1), dir: t.TempDir(), config: t.TempDir()}
	sh := func(script string) string { return f.lab.Exec("kvm1", "sh", "-ec", "cd /var/lib/libvirt; "+script) }
	mapLUN := f.mapLUN("a")
	connect := func() { // as a host does that logs in to the target
		mapLUN("kvm1")
		sh("rm -f /dev/sdb; mv " + lunPath + " /dev/sdb; ln -s /dev/sdb " + lunPath)
	}
	connect()
	names := f.startAsNova(sh)

	f.run("init", "-no-doctor", "-from", f.lab.Hosts[0].URI, "-nova-compute-off").ok().
		says("Can't start again", "Can't be started once it is off", "May not start after its host's reboot", "Cinder")
	f.run("plan").ok().says("instance.tpm can't start again", "instance.luks can't start after its host's reboot")
	f.apply()
	f.checkNamed("lun", "luks", "nfs", "port", "tpm")
	f.run("status").says("needs the secret " + tpmSecret)
	f.run("reboot", "-hard", "-auto-approve", "instance.tpm").exits(1).says(`ignore_obstacles = ["tpm"]`)
	f.run("stop", "-hard", "-auto-approve", "instance.lun").exits(1).says("/dev/sdb")
	f.run("reboot", "-hard", "-auto-approve", "instance.lun").ok()

	// These two remedies need the running guest, or the running host.
	advised := func(name string, n int) string {
		remedy := f.instance("instance." + name).StartObstacles[0].Remedy
		return regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(remedy, -1)[n][1]
	}
	sh(advised("luks", 0))
	f.checkNamed("lun", "nfs", "port", "tpm")
	stable := strings.TrimSpace(sh(advised("lun", 1)))
	sh("EDITOR='sed -i s,/dev/sdb," + stable + ",' script -qec '" + advised("lun", 0) + "' /dev/null")
	f.editBlock("lun", "flavor ", "ignore_obstacles = [\"vdb\"]\n  flavor ")
	f.apply()
	f.checkNamed("nfs", "port", "tpm")

	f.lab.KillHost("kvm1")
	f.lab.StartLibvirtd("kvm1")
	sh("ip link delete qbr4daf52e8-63 || :; mv " + cinderShare + " nas") // The lab keeps bridges and folders.
	connect()
	for _, name := range names {
		err := f.run("start", "-auto-approve", "instance."+name).err()
		if isNamed := slices.Contains([]string{"nfs", "port", "tpm"}, name); isNamed != (err != nil) {
			t.Errorf("%s is named: %v, and its start ends with: %v", name, isNamed, err)
		}
	}

	sh("printf passphrase >key; " + advised("tpm", 0) + "; mv nas " + cinderShare)
	f.editBlock("nfs", "flavor ", "ignore_obstacles = [\"vdb\"]\n  flavor ")
	f.write("own.np.hcl", `network "own" { bridge = "br0" }`)
	f.editBlock("port", `(?s)# Neutron has.*# }`, "nic {\nnetwork = network.own\nmac = \"fa:16:3e:00:00:2b\"\n}")
	f.apply()
	f.checkNamed()
	f.lab.KillHost("kvm1")
	f.lab.StartLibvirtd("kvm1")
	connect()
	for _, name := range names {
		f.run("start", "-auto-approve", "instance."+name).ok()
	}
	if running := strings.Fields(f.lab.Virsh("kvm1", "list", "--uuid")); len(running) != len(names) {
		t.Errorf("only %v run", running)
	}
}

// TestLastingNameOfADeviceIsChecked slips in the remedy for /dev/sdb, and then saves the guest that still runs on it.
func TestLastingNameOfADeviceIsChecked(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 1), dir: t.TempDir(), config: t.TempDir()}
	sh := func(script string) { f.lab.Exec("kvm1", "sh", "-ec", script) }
	replace := func(command, from, to string) {
		sh("EDITOR='sed -i s," + from + "," + to + ",' script -qec 'virsh " + command + " db' /dev/null")
	}
	f.mapLUN("b")("kvm1")
	sh("rm -f /dev/other; mv " + lunPath + " /dev/other")
	f.mapLUN("a")("kvm1")
	sh("rm -f /dev/sdb; mv " + lunPath + " /dev/sdb; ln -s /dev/sdb " + lunPath)
	sh(`echo "<domain type='qemu'><name>db</name><memory unit='MiB'>32</memory><os><type machine='pc'>hvm</type></os>
		<devices><disk type='block'><source dev='/dev/sdb'/><target dev='vda'/></disk></devices></domain>" |
		virsh define /dev/stdin; virsh start db`)
	f.run("init", "-no-doctor", "-from", f.lab.Hosts[0].URI).ok()
	f.apply()

	name := "/dev/sdb"
	for _, slip := range []string{"/dev/missing", "/dev/other"} {
		replace("edit", name, slip)
		f.run("reboot", "-hard", "-auto-approve", "instance.db").exits(1).says(slip + " at its next start")
		name = slip
	}
	replace("edit", name, lunPath)
	f.apply()
	f.checkNamed()

	sh("virsh managedsave db")
	f.run("apply", "-auto-approve").exits(1).says("/dev/sdb in its saved memory")
	replace("managedsave-edit", "/dev/sdb", lunPath)
	f.apply()
	if state := f.lab.Virsh("kvm1", "domstate", "db"); !strings.Contains(state, "running") {
		t.Errorf("it is %s", state)
	}

	replace("edit", lunPath, "/dev/sdb")
	f.apply()
	f.run("site", "shutdown", "-auto-approve", "-deadline", "10s").says("instance.db may not start again")
}

// startAsNova starts guests without a system, each with one thing that Nova prepares, and returns their names.
func (f *fleet) startAsNova(sh func(string) string) (names []string) {
	const disk = "<disk type='%s'><driver type='raw'/>%s<target dev='vdb'/></disk>"
	for _, id := range []string{tpmSecret, luksSecret} {
		sh(`printf passphrase >key; echo "<secret ephemeral='yes' private='yes'><uuid>` + id + `</uuid></secret>" |
			virsh secret-define /dev/stdin; virsh secret-set-value ` + id + ` --file key --plain`)
	}
	sh(`qemu-img create -q -f luks --object secret,id=s,file=key -o key-secret=s,iter-time=10 luks.img 4M; rm key
		ip link add qbr4daf52e8-63 type bridge; mkdir -p ` + cinderShare + "; truncate -s 4M " + cinderFile)
	for i, guest := range [][2]string{
		{"plain", ""},
		{"tpm", "<tpm model='tpm-tis'><backend type='emulator' version='2.0'><encryption secret='" + tpmSecret +
			"'/></backend></tpm>"},
		{"luks", fmt.Sprintf(disk, "file", "<source file='/var/lib/libvirt/luks.img'/><encryption format='luks'>"+
			"<secret type='passphrase' uuid='"+luksSecret+"'/></encryption>")},
		{"lun", fmt.Sprintf(disk, "block", "<source dev='/dev/sdb'/>")},
		{"nfs", fmt.Sprintf(disk, "file", "<source file='"+cinderFile+"'/>")},
		{"port", "<interface type='bridge'><mac address='fa:16:3e:00:00:2b'/><source bridge='qbr4daf52e8-63'/>" +
			"<model type='virtio'/></interface>"},
	} {
		names = append(names, guest[0])
		f.startOneAsNova(i, guest[0], guest[1])
	}
	sh("virsh secret-undefine " + tpmSecret)
	return names
}

// startOneAsNova starts a guest without a system on kvm1, with a local disk and one more device.
func (f *fleet) startOneAsNova(number int, name, device string) {
	f.shellOn("kvm1", fmt.Sprintf(`truncate -s 4M images/%[2]s
		echo "<domain type='qemu'><name>instance-0000000%[1]d</name>
		<memory unit='MiB'>32</memory><os><type machine='pc'>hvm</type></os><features><acpi/></features>
		<metadata><nova:instance xmlns:nova='http://openstack.org/xmlns/libvirt/nova/1.1'>
		<nova:name>%[2]s</nova:name></nova:instance></metadata><devices><disk type='file'>
		<source file='/var/lib/libvirt/images/%[2]s'/><target dev='vda'/></disk>%[3]s</devices></domain>" |
		virsh define /dev/stdin; virsh start instance-0000000%[1]d`, number, name, device))
}

// checkNamed fails unless exactly these guests need attention because they may not start again.
func (f *fleet) checkNamed(want ...string) {
	f.t.Helper()
	items := slices.DeleteFunc(f.status().Attention, func(a wire.Attention) bool { return a.Kind != "cannot_start" })
	var got []string
	for _, item := range items {
		got = append(got, strings.TrimPrefix(item.Subject, "instance."))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		f.t.Fatalf("want %v named, got %+v", want, items)
	}
}
