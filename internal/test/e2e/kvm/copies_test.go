//go:build lab

package kvm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestKVMCopies copies the two disks of a guest under AppArmor. libvirt writes a guest's profile anew whenever it takes
// a file from it, so a copy of one disk may work where that of two doesn't.
func TestKVMCopies(t *testing.T) {
	tier.Of(t, tier.Manual)
	runChecks(t, "-copies", []check{
		{"copies-backup", backUpTwoDisks}, {"copies-replica", replicaOfTwoDisks}, {"copies-live", liveOntoReplica},
		{"copies-macvtap", copiesKeepAMacvtap}, {"copies-ubuntu", liveOntoReplicaOnUbuntu},
	})
}

const mail = "instance.mail" // has a root disk and a volume

// setMail writes the guest with two disks, with more lines in its block.
func (f fleet) setMail(lines string) {
	f.write("mail.np.hcl", `
pool "local" { path = "/var/lib/libvirt/images" }
pool "backups" { path = "/var/lib/libvirt/images/backups" }
volume "spool" {
  size = "256MiB"
  pool = pool.local
}
instance "mail" {
  flavor = flavor.small
  image  = image.debian
  pool   = pool.local
  attach { volume = volume.spool }
  `+lines+"\n}\n")
}

// writeMail fills a MiB of both disks with a byte, through the guest's QEMU. The root disk has no files that far in.
func (f fleet) writeMail(mib, pattern int) {
	f.Helper()
	in := f.instances()[mail]
	var script []string
	for disk := range 2 {
		script = append(script, fmt.Sprintf(`virsh qemu-monitor-command %s --hmp `+
			`'qemu-io -d /machine/peripheral/virtio-disk%d/virtio-backend "write -P %d %dM 1M"'`,
			in.Domain, disk, pattern, 56+mib))
	}
	f.on(in.HostName, strings.Join(script, "; "))
}

// wantMail checks that the guest is confined, and that both disks have these bytes in the MiBs of writeMail.
func (f fleet) wantMail(patterns ...int) {
	f.Helper()
	in, reads := f.instances()[mail], ""
	for mib, pattern := range patterns {
		reads += fmt.Sprintf(" -c 'read -q -P %d %dM 1M'", pattern, 56+mib)
	}
	f.wantConfinedKVM(in)
	f.want(f.on(in.HostName, fmt.Sprintf(`for n in 0 1; do virsh qemu-monitor-command %[1]s --hmp `+
		`"qemu-io -d /machine/peripheral/virtio-disk$n/virtio-backend flush"; done
		virsh domblklist %[1]s | while read dev file; do case $dev in vd?) qemu-io -r -U $file%[2]s; echo $dev;; esac
		done`, in.Domain, reads)), "vda", "vdb")
}

// backUpTwoDisks restores a chain of two backups from a pool, which the host fills, and from a folder, which the
// controller fills.
func backUpTwoDisks(f fleet) {
	f.write("fleet.np.hcl", f.readme("count  = 3", "count = 0"))
	for _, host := range hosts {
		f.on(host, "mkdir -p /var/lib/libvirt/images/backups")
	}
	for i, place := range []string{"pool = pool.backups", fmt.Sprintf("folder = %q", f.TempDir())} {
		first := 10 * (i + 1)
		f.setMail("backup {\n  interval = \"24h\"\n  " + place + "\n}")
		f.apply()
		f.writeMail(0, first)
		f.run("backup", mail)
		f.writeMail(1, first+1)
		f.want(f.run("backup", mail), "2 disks")
		rows, _, _ := strings.Cut(f.run("backup", "list", mail), "\n\n")
		f.want(rows[strings.LastIndex(rows, "\n"):], "incremental")
		f.writeMail(0, first+2)
		f.run("restore", "-auto-approve", mail)
		f.wantMail(first, first+1)
	}
}

// copiesKeepAMacvtap backs up and replicates a guest whose macvtap libvirt drops from its profile at the end of each
// job. The card is added to a running guest, so it has no vhost, and QEMU itself reads and writes the device.
func copiesKeepAMacvtap(f fleet) {
	const ping = "ping -c1 -W40 10.99.0.1"
	f.write("fleet.np.hcl", f.readme("count  = 3", "count = 0")+`network "direct" { macvtap = "br0" }`)
	f.setMail(replicated + "\nnic { network = network.direct }\n" +
		fmt.Sprintf("backup {\n  interval = \"24h\"\n  folder = %q\n}", f.TempDir()))
	f.apply()
	f.inGuest(mail, raiseNIC(f.instances()[mail].NICs[0].MAC, "10.99.0.101")+"; "+ping)
	f.run("backup", mail)
	f.inGuest(mail, ping)
	f.writeMail(0, 8)
	f.awaitRound()
	f.inGuest(mail, ping)
}

const replicated = "replica { interval = \"10s\" }\n  on_host_loss = \"restore\""

// awaitRound applies until the replica has all that was written so far.
func (f fleet) awaitRound() {
	f.Helper()
	for now := time.Now(); time.Since(now) < patience; {
		f.apply()
		if r := f.instances()[mail].Replica; r != nil && r.At.After(now) && r.MovingTo == "" {
			return
		}
	}
	f.Fatal("the replica stays behind")
}

// replicaOfTwoDisks has confined QEMUs merge the rounds, a cold move and a failover.
func replicaOfTwoDisks(f fleet) {
	f.write("fleet.np.hcl", f.readme("count  = 3", "count = 0"))
	f.setMail(replicated)
	f.awaitRound()
	f.writeMail(0, 1)
	f.awaitRound()
	f.writeMail(1, 2)
	f.want(f.run("migrate", "-cold", mail), "onto its replica")
	f.wantMail(1, 2)
	f.writeMail(2, 3)
	f.awaitRound()
	f.wantMail(1, 2, 3)
	f.awaitRound()
	f.writeMail(3, 4)
	f.awaitRound()
	f.writeMail(0, 5)

	dead := f.instances()[mail].HostName
	uri := `uri = "qemu+ssh://root@` + dead + `.example.org/system"`
	f.output(f.machines("power-off", dead))
	f.write("fleet.np.hcl", f.readme("count  = 3", "count = 0", uri, "\n  "+uri+"\n  mode = \"fenced\"\n"))
	f.apply()
	f.wantMail(1, 2, 3, 4)
	f.output(f.machines("up"))
	f.write("fleet.np.hcl", f.readme("count  = 3", "count = 0"))
	f.awaitRound()
}

// imitateUbuntu is a script that gives a host the two things of Ubuntu's packages that matter here. Its profiles have
// no rule that denies writes to a backing file, and its QEMU has a machine type by which novaplan knows it.
const imitateUbuntu = `sed -i 's/  deny "%s/  #eny "%s/' /usr/lib/libvirt/virt-aa-helper
	sed -i 's/microvm-machine/ubuntu-machine\x00/g' /usr/bin/qemu-system-x86_64
	systemctl restart libvirtd; virsh capabilities | grep '>ubuntu<'`

// liveOntoReplica has confined QEMUs rewrite two disks, one after the other.
func liveOntoReplica(f fleet) {
	f.write("fleet.np.hcl", f.readme("count  = 3", "count = 0"))
	f.setMail(replicated)
	f.apply()
	in := f.instances()[mail]
	f.on(in.HostName, fmt.Sprintf(`virsh qemu-monitor-command %s --hmp `+
		`'qemu-io -d /machine/peripheral/virtio-disk1/virtio-backend "write -P 9 64M %dM"'`, in.Domain, mailDataMiB))
	f.moveThereAndBack("then rewrites its disks")
}

// mailDataMiB is the data that a move must not send. It is more than the guest's memory.
const mailDataMiB = 160

// liveOntoReplicaOnUbuntu has confined QEMUs commit the layers.
func liveOntoReplicaOnUbuntu(f fleet) {
	for _, host := range hosts {
		f.on(host, imitateUbuntu)
	}
	f.moveThereAndBack("live, onto its replica")
}

// sentMiB returns what a host has sent so far.
func (f fleet) sentMiB(host string) int {
	sent, err := strconv.Atoi(strings.TrimSpace(f.on(host,
		`cat /sys/class/net/e*/statistics/tx_bytes | awk '{ sum += $1 } END { printf "%d", sum / 1048576 }'`)))
	if err != nil {
		f.Fatal(err)
	}
	return sent
}

// moveThereAndBack moves the guest onto its replica twice. Its host must send little more than the guest's memory.
func (f fleet) moveThereAndBack(says string) {
	f.writeMail(1, 2)
	f.awaitRound()
	for _, pattern := range []int{6, 7} {
		f.writeMail(0, pattern)
		from := f.instances()[mail].HostName
		before := f.sentMiB(from)
		out := f.run("migrate", "-no-compare", mail)
		sent, now := f.sentMiB(from)-before, f.instances()[mail]
		if f.Logf("%s has sent %d MiB", from, sent); sent >= mailDataMiB {
			f.Fatal("that is more than the memory and the difference")
		}
		if f.want(out, says); strings.Contains(out, "Warning") {
			f.Fatal("the move has warned")
		}
		if disks := f.on(now.HostName, "virsh domblklist "+now.Domain); strings.Contains(disks, "-top") {
			f.Fatalf("it has kept layers:\n%s", disks)
		}
		f.wantMail(pattern, 2)
	}
}
