//go:build lab

package e2e

import (
	encoding "encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// slowLink is a proxy in front of a libvirtd, which delays every call.
type slowLink struct {
	slowLogin, hungStorage atomic.Bool
}

func (l *slowLink) relay(client net.Conn, address string) {
	defer client.Close()
	if l.slowLogin.Load() {
		time.Sleep(7 * time.Second)
	}
	host, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer host.Close()
	go func() { _, _ = io.Copy(client, host) }()
	for head := make([]byte, 16); ; time.Sleep(10 * time.Millisecond) {
		if _, err := io.ReadFull(client, head); err != nil {
			return
		}
		const poolRefresh = 83
		to := io.Writer(host)
		if l.hungStorage.Load() && encoding.BigEndian.Uint32(head[12:]) == poolRefresh {
			to = io.Discard
		}
		_, _ = to.Write(head)
		_, _ = io.CopyN(to, client, int64(encoding.BigEndian.Uint32(head))-16)
	}
}

// checkSlowHost puts kvm1, which has a guest, behind a slowLink.
func checkSlowHost(f *fleet) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	defer listener.Close()
	var link slowLink
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go link.relay(client, f.subnet()+".11:16509")
		}
	}()
	f.edit("hosts.np.hcl", f.subnet()+".1${each.key}", listener.Addr().String())
	f.apply()
	f.env = []string{"NOVAPLAN_HOST_TIMEOUTS="}

	link.slowLogin.Store(true)
	f.run("plan", "-detailed-exitcode").ok().says("Still connecting to kvm1 (", "The fleet matches")
	f.run("plan", "-detailed-exitcode", "-host-timeouts", "connect=1s").exits(1).
		says("no answer within 1s, the connect timeout", "probably on").neverSays("fenced", "matches")
	f.run("-chdir", f.t.TempDir(), "init", "-host-timeouts", "connect=1s", "-from",
		"qemu+tcp://"+listener.Addr().String()+"/system").exits(1).says("within 1s", "-host-timeouts connect=")

	link.slowLogin.Store(false)
	link.hungStorage.Store(true)
	f.env = []string{"NOVAPLAN_HOST_TIMEOUTS=measure=1s"}
	f.run("plan").ok().says("of kvm1 isn't usable", "hasn't finished a call for the pool in time").neverSays("fenced")
	if got := f.plan().LeftOut; len(got) > 0 {
		f.t.Errorf("left out: %+v", got)
	}
	f.run("doctor").exits(1).says("hasn't finished a call for the pool in time").neverSays("ls -ld")
}
