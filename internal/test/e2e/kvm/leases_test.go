//go:build lab

package kvm

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
)

// TestKVMLeases fences hosts that have no power switch. kvm1 serves the storage, and kvm2 has the faults.
func TestKVMLeases(t *testing.T) {
	tier.Of(t, tier.Manual)
	runChecks(t, "-leases", []check{
		{"unleased", noLeases}, {"sanlock", setUpSanlock}, {"chores", choresUnderLeases}, {"watchdog", hungSanlock},
		{"isolated", isolatedHost}, {"dead", deadHost},
	})
}

const leasedFleet = `
fencing {
  enabled    = true
  leases     = "/srv/vms/leases"
  quiet_time = "10s"
}
host "kvm1" { uri = "qemu+ssh://root@kvm1.example.org/system" }
host "kvm2" { uri = "qemu+ssh://root@kvm2.example.org/system" }
pool "local" { path = "/var/lib/libvirt/images" }
pool "nfs" {
  path   = "/srv/vms"
  shared = true
}
image "counter" { source = "counter.qcow2" }
flavor "tiny" {
  vcpus = 1
  ram   = "64MiB"
  disk  = "32MiB"
}
`

// setCounter writes an instance of the counter guest.
func (f fleet) setCounter(name string, lines ...string) {
	f.write(name+".np.hcl", fmt.Sprintf("instance %q {\nflavor = flavor.tiny\nimage = image.counter\n%s\n}\n",
		name, strings.Join(lines, "\n")))
}

// serve runs a server beside the hosts until the check ends or stop is called. It begins by checking the leases.
func (f *fleet) serve() (stop func()) {
	f.Helper()
	config := f.dir + "/server.hcl"
	f.must(os.WriteFile(config, fmt.Appendf(nil, "data_dir = %q\n", f.dir+"/server"), 0o600))
	server := f.command("server", "-config", config)
	server.Stderr = f.Output()
	f.must(server.Start())
	stop = func() {
		server.Process.Signal(syscall.SIGTERM)
		server.Wait()
	}
	f.Cleanup(stop)
	f.env = append(f.env, "NOVAPLAN_ADDR="+f.dir+"/server/sock")
	f.await("the server", func() bool { return f.command("status").Run() == nil })
	return stop
}

func (f fleet) await(what string, isDone func() bool) {
	f.Helper()
	f.Log(time.Now().Format(time.TimeOnly), "waiting for", what)
	if !tooltest.Until(3*time.Second, patience, isDone) {
		f.Fatalf("still waiting for %s:\n%s", what, f.run("status"))
	}
}

func (f fleet) host(name string) *wire.Host {
	f.Helper()
	for _, h := range f.status().Hosts {
		if h.Name == name {
			return &h
		}
	}
	return &wire.Host{}
}

// awaitLease waits until a check since that time has the text as the state of a host's lease, or in its problem.
func (f fleet) awaitLease(host, text string, since time.Time) {
	f.Helper()
	f.await(host+"'s lease: "+text, func() bool {
		all := f.host(host).FenceDevices
		return len(all) == 1 && all[0].Since.After(since) && strings.Contains(all[0].State+all[0].Problem, text)
	})
}

// noLeases starts a guest on hosts as Debian ships them.
func noLeases(f fleet) {
	f.exportPool()
	f.on("kvm2", "mkdir -p /srv/vms/leases; echo 'kvm1:/srv/export /srv/vms nfs4 defaults 0 0' >>/etc/fstab")
	f.write("counter.qcow2", f.read(labtest.CounterImage(f.T)))
	f.write("fleet.np.hcl", leasedFleet)
	f.setCounter("web", "pool = pool.local", "host = host.kvm1")
	f.serve()
	f.apply()
	f.awaitLease("kvm1", "libvirt keeps no leases there", time.Time{})
}

// setUpSanlock follows doctor's advice, except for the reboot, and at first without kvm2's watchdog. Only the running
// daemon differs, not its files.
func setUpSanlock(f fleet) {
	began := time.Now()
	for i, host := range hosts {
		_, commands, _ := strings.Cut(distro.Host{}.SetUpLeases("/srv/vms/leases", i+1), "\n") // It is installed.
		if host == "kvm2" {
			commands = strings.Replace(commands, "-w 1", "-w 0", 1) + "\nsystemctl start sanlock\n" + commands
		}
		f.on(host, commands+"\nsystemctl restart libvirtd; virsh list")
	}
	stop := f.serve()
	f.awaitLease("kvm2", "sanlock runs without -w 1", began)
	f.awaitLease("kvm1", "writable disk: "+f.instances()["instance.web"].Domain, began)
	f.setCounter("web", "pool = pool.local", `state = "stopped"`)
	f.apply()
	stop()

	f.on("kvm2", "sanlock client shutdown -f 1 -w 1; systemctl restart sanlock libvirtd; virsh list")
	f.serve()
	for _, host := range hosts {
		f.awaitLease(host, "works", began)
	}
}

// choresUnderLeases runs the operations in which libvirt takes, releases or hands over leases.
func choresUnderLeases(f fleet) {
	const web, backup = "instance.web", "backup {\ninterval = \"24h\"\npool = pool.nfs\n}"
	f.serve()
	f.run("migrate", "-to", "kvm2", web)
	f.setCounter("web", "pool = pool.local")
	f.setCounter("db", "pool = pool.nfs", "host = host.kvm1", backup)
	f.apply()
	f.run("migrate", "-to", "kvm1", web)
	f.run("snapshot", "-all-disks=false", web)
	f.run("backup", db)

	f.write("volume.np.hcl", "volume \"data\" {\n  size = \"16MiB\"\n  pool = pool.nfs\n}\n")
	f.setCounter("web", "pool = pool.nfs")
	f.setCounter("db", "pool = pool.nfs", "attach { volume = volume.data }")
	f.apply()
	f.run("migrate", "-to", "kvm2", db)

	f.setCounter("web", "pool = pool.nfs", `state = "paused"`)
	f.apply()
	f.want(f.run("doctor"), "can't outlive its lease")
	f.setCounter("web", "pool = pool.local", `state = "paused"`)
	refusal, _ := f.command("apply", "-auto-approve").CombinedOutput()
	f.want(string(refusal), "resume or stop it first")
	f.must(os.Remove(f.path("web.np.hcl")))
	f.apply()
}

// viaKVM1 runs a command on kvm2, also while that is cut off from the server.
func (f fleet) viaKVM1(command string) string {
	f.Helper()
	return f.on("kvm1", "ssh kvm2 "+advise.Quote(command))
}

// cutManagement loses all that the server sends to kvm2, until mend is called. The host keeps its storage.
func (f fleet) cutManagement() (mend func()) {
	f.Helper()
	f.machines("exec", "kvm2", "-O", "exit").Run() // The shared login would hang afterwards.
	f.output(f.machines("run", "sh", "-c", "ip neigh replace 10.99.0.12 dev lan lladdr 02:00:00:00:00:00"))
	return func() { f.output(f.machines("run", "sh", "-c", "ip neigh del 10.99.0.12 dev lan")) }
}

// prepareFault has db run on kvm2.
func (f *fleet) prepareFault() {
	f.Helper()
	f.serve()
	if f.instances()[db].HostName != "kvm2" {
		f.run("migrate", "-to", "kvm2", db)
	}
}

// awaitEvacuation calls fenced as soon as kvm2 is, and waits until db runs on kvm1.
func (f fleet) awaitEvacuation(fault time.Time, fenced func()) {
	f.Helper()
	f.await("the fencing", func() bool { return f.host("kvm2").FenceStage() == "fenced" })
	fenced()
	fencing := f.host("kvm2").Fencing
	f.want(fmt.Sprint(fencing.Steps), "sanlock has given another host a lease of host_id 2")
	f.await("the evacuation", func() bool { in := f.instances()[db]; return in.HostName+" "+in.State == "kvm1 running" })
	f.Logf("fenced after %.0f s, running after %.0f s", fencing.Since.Sub(fault).Seconds(), time.Since(fault).Seconds())
	// It has booted from the same disk before.
	f.on("kvm1", `grep -aEm1 'boots=[2-9] uptime' <(tail -n 0 -F /var/log/libvirt/qemu/`+
		f.instances()[db].Domain+"-serial0.log)")
}

// awaitReturn waits until kvm2 is up, with a lease that is newer than the fault.
func (f fleet) awaitReturn(fault time.Time) {
	f.Helper()
	f.await("kvm2's return", func() bool { return f.host("kvm2").Fencing == nil })
	f.awaitLease("kvm2", "works", fault)
	if left := f.on("kvm2", "virsh list --all --name"); strings.Contains(left, f.instances()[db].Domain) {
		f.Errorf("kvm2 still has %s", left)
	}
}

// hungSanlock cuts the server off from kvm2, which is left alone while it renews its lease. Then its sanlock hangs, so
// that only the watchdog can end the guest, which goes on writing.
func hungSanlock(f fleet) {
	f.prepareFault()
	boot, mend := f.on("kvm2", bootID), f.cutManagement()
	// Ten renewals take longer than a lease lasts.
	f.on("kvm1", `for n in {1..10}; do was=$now
		while now=$(od -An -j 664 -N 8 /srv/export/leases/__LIBVIRT__DISKS__); [ "$now" = "$was" ]; do sleep 10; done; done`)
	f.want(fmt.Sprint(f.host("kvm2").Fencing), "{suspect", "still being renewed")
	f.want(f.viaKVM1("virsh list"), "running")

	// Without libvirt, the host doesn't join the lockspace again before the test lets it.
	f.viaKVM1("ln -s /dev/null /etc/systemd/system/libvirtd.service; sync; kill -STOP $(cat /run/sanlock/sanlock.pid)")
	fault := time.Now()
	f.await("the reset", func() bool {
		stage := f.host("kvm2").FenceStage()
		isOn := f.machines("exec", "kvm1", "ping -c 1 -w 5 kvm2").Run() == nil
		if isOn && stage != "suspect" {
			f.Fatalf("kvm2 is %s while its guest writes", stage)
		}
		return !isOn
	})
	f.Logf("reset within %.0f s", time.Since(fault).Seconds())
	f.awaitEvacuation(fault, func() {})
	mend()
	f.await("kvm2's boot", func() bool { return f.machines("exec", "kvm2", "true").Run() == nil })
	if f.on("kvm2", bootID) == boot {
		f.Fatal("kvm2 wasn't reset")
	}
	f.on("kvm2", "systemctl unmask libvirtd; systemctl restart libvirtd.socket libvirtd")
	f.awaitReturn(fault)
}

// isolatedHost cuts kvm2 off from the server and the storage. Its guest must be dead by the time that it is fenced.
func isolatedHost(f fleet) {
	f.prepareFault()
	const rule = " INPUT -s kvm2 -p tcp --dport 2049 -j DROP"
	boot, mend := f.on("kvm2", bootID), f.cutManagement()
	f.on("kvm1", "iptables -I"+rule)
	fault := time.Now()
	f.awaitEvacuation(fault, func() {
		// A host that doesn't answer is being reset, because its guest couldn't be killed.
		seen := f.on("kvm1", "ssh -o ConnectTimeout=20 kvm2 'pgrep -l qemu-system; "+bootID+"' || :")
		if f.Log("reset:", !strings.Contains(seen, boot)); strings.Contains(seen, "qemu") {
			f.Fatalf("kvm2 is fenced, and still runs %s", seen)
		}
	})
	f.output(f.machines("power-off", "kvm2"))
	f.on("kvm1", "iptables -D"+rule)
	mend()
	f.output(f.machines("up"))
	f.awaitReturn(fault)
}

func deadHost(f fleet) {
	f.prepareFault()
	f.output(f.machines("power-off", "kvm2"))
	f.awaitEvacuation(time.Now(), func() {})
	f.run("events", "host.kvm2")
}
