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

// Machine is a place on the lab's network that is no host: programs that are started in it have an address of their
// own there and reach the hosts and the other machines, nothing else. It goes away with the lab, and so does
// everything that still runs in it.
type Machine struct {
	Name    string // letters and digits, not a host's
	Address string // IPv4, the same network as the hosts'
	Netns   string // network namespace

	t    testing.TB
	port string // namespace of the lab's switch, which has the other end of its cable
}

// Machine makes a machine with the address .NUMBER of the lab's subnet, 200 to 254.
func (l *Lab) Machine(name string, number int) Machine {
	l.t.Helper()
	m := Machine{
		Name: name, Address: fmt.Sprintf("%s.%d", strings.TrimSuffix(l.Gateway, ".1"), number),
		Netns: "npl." + l.Name + "." + name, t: l.t, port: "npl." + l.Name + ".switch",
	}
	for _, line := range [][]string{
		{"netns", "add", m.Netns},
		{"-n", m.port, "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", m.Netns},
		{"-n", m.port, "link", "set", name, "master", "lan", "up"},
		{"-n", m.Netns, "link", "set", "lo", "up"},
		{"-n", m.Netns, "addr", "add", m.Address + "/24", "dev", "eth0"},
		{"-n", m.Netns, "link", "set", "eth0", "up"},
	} {
		m.must("ip", line...)
	}
	return m
}

// In returns the machine for a subtest.
func (m Machine) In(t testing.TB) Machine {
	m.t = t
	return m
}

// Within is what a command line begins with to run on the machine. The process keeps its id.
func (m Machine) Within() []string { return []string{"nsenter", "--net=/run/netns/" + m.Netns} }

// Unplug takes the machine off the network; what is sent to it is lost without a word.
func (m Machine) Unplug() { m.t.Helper(); m.must("ip", "-n", m.port, "link", "set", m.Name, "down") }

// Plug undoes Unplug.
func (m Machine) Plug() { m.t.Helper(); m.must("ip", "-n", m.port, "link", "set", m.Name, "up") }

// Deaf loses all that comes from these addresses.
func (m Machine) Deaf(addresses ...string) { m.t.Helper(); m.lose("INPUT", "-s", addresses) }

// Mute loses all that the machine sends to these addresses.
func (m Machine) Mute(addresses ...string) { m.t.Helper(); m.lose("OUTPUT", "-d", addresses) }

// Part is Deaf and Mute.
func (m Machine) Part(addresses ...string) { m.t.Helper(); m.Deaf(addresses...); m.Mute(addresses...) }

// Heal undoes Deaf, Mute and Part.
func (m Machine) Heal() {
	m.t.Helper()
	m.must(m.Within()[0], append(m.Within()[1:], "iptables", "-w", "-F")...)
}

func (m Machine) lose(chain, which string, addresses []string) {
	m.t.Helper()
	for _, a := range addresses {
		m.must(m.Within()[0], append(m.Within()[1:], "iptables", "-w", "-A", chain, which, a, "-j", "DROP")...)
	}
}

// must gets a context of its own: faults are undone in cleanups, when the test's has ended.
func (m Machine) must(program string, args ...string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx, program, args...); err != nil {
		m.t.Fatalf("machine %s: %v", m.Name, err)
	}
}

// Dial connects from the machine to an address, which must be a number: names are looked up in another thread.
func (m Machine) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	failed := elsewhere(func() error {
		if err := enter(m.Netns); err != nil {
			return err
		}
		dialer := net.Dialer{Timeout: dialTimeout}
		conn, err = dialer.DialContext(ctx, network, address)
		return nil
	})
	return conn, errors.Join(failed, err)
}

// elsewhere calls do in a thread that ends with it. That is never the first thread: the process would be taken for one
// that lives where that has gone, and be ended with all others there.
func elsewhere(do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			defer runtime.UnlockOSThread() // held meanwhile, so that the next try gets another
			done <- elsewhere(do)
			return
		}
		done <- do()
	}()
	return <-done
}

// enter moves the calling thread into a network namespace.
func enter(netns string) error {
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
