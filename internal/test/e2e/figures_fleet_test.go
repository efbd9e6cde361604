//go:build lab

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

var fleetSize = flag.Int("instances", 200, "the size of TestFiguresOfAFleet's fleet")

// TestFiguresOfAFleet prints the first table of docs/reference/performance.md.
func TestFiguresOfAFleet(t *testing.T) {
	tier.Of(t, tier.Manual)
	rounds := min(*figureRounds, 3)
	n := *fleetSize
	m := newMetered(t)
	m.want(n)
	m.run("version").ok() // The first command builds the program, which must not count.
	cpu := map[string][]time.Duration{}
	spend := func(name string, do func()) {
		before := m.processorTime()
		do()
		cpu[name] = append(cpu[name], m.processorTime()-before)
	}
	for range rounds {
		spend("create", func() { m.apply() })
		create, remove := m.virshScripts()
		spend("destroy -purge", func() { m.run(purgeAll...).ok() })
		spend("virsh create", create)
		spend("virsh destroy -purge", remove)
	}
	for _, name := range []string{"create", "destroy -purge"} {
		ours, theirs := median(cpu[name]), median(cpu["virsh "+name])
		fmt.Printf("| %s %d, processor time | %s | %s | %.1f |\n", name, n, shown(ours), shown(theirs),
			ours.Seconds()/theirs.Seconds())
	}
	far := func(name string, args ...string) {
		began := time.Now()
		c := m.calls(30*time.Millisecond, args...)
		fmt.Printf("| %s | %d | %d | %d | %s |\n", name, c.all, c.inARow, c.byProcedure[callScanPool],
			shown(time.Since(began)))
	}
	m.apply()
	fmt.Println("| 30 ms away | calls | in a row | scans | time |")
	far("plan", "plan")
	m.want(n + 1)
	far("one more instance", "apply", "-auto-approve")
	m.pad(8000)
	far("plan, 8,000 more files", "plan")
	m.lab.Exec("kvm1", "sh", "-c", "rm /srv/shared/pad*")
	m.run(purgeAll...).ok()

	serve(m.fleet, "")
	m.apply()
	time.Sleep(5 * time.Second) // The server reads what the events have announced.
	far("plan through a server", "plan")
	const minutes = 2
	time.Sleep(minutes * time.Minute)
	fmt.Printf("| idle server, calls a minute | %d |\n", m.meter.reset(0).all/minutes)
}

// processorTime returns the time used so far by the commands of this test, and by each libvirtd and its helpers.
func (m *metered) processorTime() time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_CHILDREN, &used); err != nil {
		m.t.Fatal(err)
	}
	sum := time.Duration(used.Utime.Nano() + used.Stime.Nano())
	for _, host := range []string{"kvm1", "kvm2"} {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", listenerOf(m.t, m.lab.Host(host).Socket)))
		if err != nil {
			m.t.Fatal(err)
		}
		for _, field := range strings.Fields(string(stat))[13:17] { // utime, stime, cutime, cstime
			ticks, _ := strconv.Atoi(field)
			sum += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return sum
}

// listenerOf returns the pid of the process that listens on a socket.
func listenerOf(t *testing.T, socket string) int32 {
	fd, _ := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	defer syscall.Close(fd)
	connected := syscall.Connect(fd, &syscall.SockaddrUnix{Name: socket})
	peer, err := syscall.GetsockoptUcred(fd, syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	if err = cmp.Or(connected, err); err != nil {
		t.Fatal(err)
	}
	return peer.Pid
}

// virshScripts returns functions that make and remove domains, overlays and config drives like the fleet's, with one
// virsh process for each host. They make no network filters, and check nothing.
func (m *metered) virshScripts() (create, remove func()) {
	const pool = "figures" // novaplan removes its own with the last guest.
	dir, instances := m.t.TempDir(), m.status().Instances
	first := instances[0]
	template := m.lab.Virsh(strings.Split(first.Host, `"`)[1], "dumpxml", first.UUID)
	drive := filepath.Join(dir, "drive")
	files := map[string]string{drive: strings.Repeat("\x00", 512<<10)}
	var making, removing [2]strings.Builder
	for i, in := range instances {
		root, config, xml := "np-"+in.UUID+"-root-0.qcow2", "np-"+in.UUID+"-config-0.img", filepath.Join(dir, in.UUID)
		files[xml] = strings.NewReplacer(first.UUID, in.UUID, first.Domain, in.Domain).Replace(template)
		fmt.Fprintf(&making[i%2], "vol-create-as %[1]s %[2]s 1M --format qcow2 --backing-vol base --backing-vol-format raw\n"+
			"vol-create-as %[1]s %[3]s 512K\nvol-upload %[3]s %[4]s %[1]s\ndefine %[5]s\n", pool, root, config, drive, xml)
		fmt.Fprintf(&removing[i%2], "undefine %s\nvol-delete %s %[4]s\nvol-delete %[3]s %[4]s\n", in.UUID, root, config, pool)
	}
	for i := range removing {
		fmt.Fprintln(&removing[i], "pool-destroy", pool)
	}
	for name, content := range files {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
	m.lab.Exec("kvm1", "truncate", "-s", "1M", "/srv/shared/base")
	run := func(first string, scripts *[2]strings.Builder) {
		for i, host := range []string{"kvm1", "kvm2"} {
			virsh := exec.Command("virsh", "-qc", m.lab.Host(host).UnixURI())
			var failures strings.Builder
			virsh.Stdin, virsh.Stderr = strings.NewReader(first+"\n"+scripts[i].String()), &failures
			if err := virsh.Run(); err != nil || strings.Contains(failures.String(), "error") {
				m.t.Fatalf("virsh: %v: %.500s", err, &failures)
			}
		}
	}
	return func() { run("pool-create-as "+pool+" dir --target /srv/shared", &making) },
		func() { run("pool-refresh "+pool, &removing) }
}
