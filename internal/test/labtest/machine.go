//go:build linux

package labtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// dialTimeout bounds how long an address may take to accept a connection.
const dialTimeout = 5 * time.Second

// Machine is a node on the lab's network that isn't a libvirt host. Programs started on it have its address and can
// reach only the hosts and the other machines. It is removed with the lab, together with all its processes.
type Machine struct {
	Name    string // letters and digits; must differ from the hosts' names
	Address string // IPv4, the same network as the hosts'
	Netns   string // network namespace

	t           testing.TB
	switchNetns string // namespace of the lab's switch, which holds the other end of the veth pair
}

// Machine creates a machine whose address ends in the octet number, from 200 to 254.
func (l *Lab) Machine(name string, number int) Machine {
	l.t.Helper()
	m := Machine{
		Name: name, Address: fmt.Sprintf("%s.%d", strings.TrimSuffix(l.Gateway, ".1"), number),
		Netns: "npl." + l.Name + "." + name, t: l.t, switchNetns: "npl." + l.Name + ".switch",
	}
	for _, line := range [][]string{
		{"netns", "add", m.Netns},
		{"-n", m.switchNetns, "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", m.Netns},
		{"-n", m.switchNetns, "link", "set", name, "master", "lan", "up"},
		{"-n", m.Netns, "link", "set", "lo", "up"},
		{"-n", m.Netns, "addr", "add", m.Address + "/24", "dev", "eth0"},
		{"-n", m.Netns, "link", "set", "eth0", "up"},
	} {
		m.mustRun("ip", line...)
	}
	return m
}

// ForTest returns the same machine, bound to a subtest.
func (m Machine) ForTest(t testing.TB) Machine {
	m.t = t
	return m
}

// CommandPrefix returns the arguments to put before a command so that it runs on the machine. The command keeps its
// process ID.
func (m Machine) CommandPrefix() []string { return []string{"nsenter", "--net=/run/netns/" + m.Netns} }

// Unplug disconnects the machine from the network. Packets sent to it are silently dropped.
func (m Machine) Unplug() {
	m.t.Helper()
	m.mustRun("ip", "-n", m.switchNetns, "link", "set", m.Name, "down")
}

// Plug undoes Unplug.
func (m Machine) Plug() {
	m.t.Helper()
	m.mustRun("ip", "-n", m.switchNetns, "link", "set", m.Name, "up")
}

// DropFrom drops all packets that come from these addresses.
func (m Machine) DropFrom(addresses ...string) { m.t.Helper(); m.dropPackets("INPUT", "-s", addresses) }

// DropTo drops all packets that the machine sends to these addresses.
func (m Machine) DropTo(addresses ...string) { m.t.Helper(); m.dropPackets("OUTPUT", "-d", addresses) }

// Partition drops all packets from and to these addresses.
func (m Machine) Partition(addresses ...string) {
	m.t.Helper()
	m.DropFrom(addresses...)
	m.DropTo(addresses...)
}

// Heal undoes DropFrom, DropTo and Partition.
func (m Machine) Heal() {
	m.t.Helper()
	m.mustRun(m.CommandPrefix()[0], append(m.CommandPrefix()[1:], "iptables", "-w", "-F")...)
}

func (m Machine) dropPackets(chain, which string, addresses []string) {
	m.t.Helper()
	for _, a := range addresses {
		m.mustRun(m.CommandPrefix()[0],
			append(m.CommandPrefix()[1:], "iptables", "-w", "-A", chain, which, a, "-j", "DROP")...)
	}
}

// mustRun runs a program and ends the test if it fails. It uses its own context, because faults are undone in cleanups,
// after the test's context has ended.
func (m Machine) mustRun(program string, args ...string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx, program, args...); err != nil {
		m.t.Fatalf("machine %s: %v", m.Name, err)
	}
}

// Dial connects from the machine to an address. The address must be numeric, because names would be resolved on another
// thread, outside the namespace.
func (m Machine) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	failed := onDisposableThread(func() error {
		if err := enterNetns(m.Netns); err != nil {
			return err
		}
		dialer := net.Dialer{Timeout: dialTimeout}
		conn, err = dialer.DialContext(ctx, network, address)
		return nil
	})
	return conn, errors.Join(failed, err)
}

// InNetwork calls do in the host's network namespace. The sockets that it opens stay there.
func (h Host) InNetwork(do func() error) error {
	return onDisposableThread(func() error {
		if err := enterNetns(h.Netns); err != nil {
			return err
		}
		return do()
	})
}

// onDisposableThread calls do on an OS thread that exits afterwards. It avoids the main thread: if that entered a
// machine's namespace, the whole process would appear to run there and be killed with the lab.
func onDisposableThread(do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			defer runtime.UnlockOSThread() // stay locked meanwhile, so that the retry gets another thread
			done <- onDisposableThread(do)
			return
		}
		done <- do()
	}()
	return <-done
}

// enterNetns moves the calling thread into a network namespace.
func enterNetns(netns string) error {
	file, err := os.Open("/run/netns/" + netns)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter %s: %w", netns, err)
	}
	return nil
}
