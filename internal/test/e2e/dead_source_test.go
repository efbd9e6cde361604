//go:build lab

package e2e

import (
	"bufio"
	"bytes"
	endian "encoding/binary"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestSourceDiesAfterMove kills a drained host when its guest has moved and the old disks are about to be deleted. The
// move ends without the host, and the old disks wait in the trash for its return.
func TestSourceDiesAfterMove(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, alone)
	f.edit("instances.np.hcl", `"0s"`, `"24h"`)
	f.drain("2")
	f.apply()
	before, oldFiles := f.ticks(onLocal), f.files()

	relay, held := holdDeletion(f, f.lab.Host("kvm1").Socket, f.instance(onLocal).UUID)
	detour := `each.key == "1" ? "qemu+tcp://` + relay + `/system" : `
	f.edit("hosts.np.hcl", `"qemu+tcp:`, detour+`"qemu+tcp:`)
	f.drain("1")
	p := f.begin("apply", "-auto-approve")
	select {
	case <-held:
	case <-within(t).Done():
		t.Fatalf("no old disk was to be deleted: %+v", p.wait())
	}
	p.signal(syscall.SIGKILL) // It would wait a minute for the host.
	p.wait()
	f.lab.KillHost("kvm1")

	f.apply()
	if s := f.status(); len(s.Pending) > 0 || len(s.Trash) == 0 || f.instanceIn(s, onLocal).HostName != "kvm2" {
		t.Fatalf("want no open operation, old disks in the trash and the guest on kvm2: %+v", s)
	}
	f.ranOn(before)
	f.run("stop", "-auto-approve", onLocal).ok()

	f.lab.StartLibvirtd("kvm1")
	f.edit("hosts.np.hcl", detour, "")
	f.apply()
	same(f, "domains", f.domains(), []string{"kvm2 shut off " + f.instance(onLocal).Domain})
	same(f, "old files", filesIn(f, "kvm1", f.lab.Host("kvm1").Local.Outside), oldFiles)
	f.run("trash", "purge", "-all", "-confirm", "e2e").ok()

	f.run("start", "-auto-approve", onLocal).ok()
	if got, want := f.ticks(onLocal)[onLocal].Boots, before[onLocal].Boots+1; got != want {
		t.Errorf("the guest's disk has counted %d boots, want %d", got, want)
	}
	f.whole(isLocal, onLocal)
	f.settled()
}

// TestCopyOutlivesDeadSource kills the source of a cold migration whose copy is complete. The trash holds the copy
// although its retention is zero, until the operator runs what the status advises.
func TestCopyOutlivesDeadSource(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, alone)
	f.drain("2")
	f.apply()
	f.mark(onLocal, "7", 0)
	f.run("stop", "-auto-approve", onLocal).ok()

	const callDefine, callDefineWithFlags = 11, 350
	relay, held := holdProcedures(f, f.lab.Host("kvm2").Socket, f.instance(onLocal).UUID, callDefine, callDefineWithFlags)
	detour := `each.key == "2" ? "qemu+tcp://` + relay + `/system" : `
	f.edit("hosts.np.hcl", `"qemu+tcp:`, detour+`"qemu+tcp:`)
	f.drain("1")
	p := f.begin("apply", "-auto-approve")
	select {
	case <-held:
	case <-within(t).Done():
		t.Fatalf("no domain was to be defined: %+v", p.wait())
	}
	p.signal(syscall.SIGKILL)
	p.wait()
	f.lab.KillHost("kvm1")
	f.edit("hosts.np.hcl", `? "drain"`, `? "fenced"`)
	f.run("apply", "-auto-approve", "-allow-partial") // The migration fails.

	trash := f.status().Trash
	if len(trash) != 1 || !trash[0].Held {
		t.Fatalf("want the copy held in the trash: %+v", trash)
	}
	f.lab.Exec("kvm2", "qemu-io", "-r", "-c", "read -P 7 15M 64k", trash[0].Disks[0])
	f.follow(f.run("status"), "^trash delete").ok()
	f.lab.Exec("kvm2", "test", "!", "-e", trash[0].Disks[0])
}

// holdDeletion returns an address on loopback that leads to a libvirtd's socket. A call to delete a file of the
// instance never arrives there, and is reported on the channel.
func holdDeletion(f *fleet, socket, uuid string) (string, <-chan struct{}) {
	const callDeleteVolume = 94
	return holdProcedures(f, socket, uuid, callDeleteVolume)
}

// holdProcedures is holdDeletion for any procedures of libvirt's protocol.
func holdProcedures(f *fleet, socket, uuid string, procedures ...uint32) (string, <-chan struct{}) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	f.t.Cleanup(func() { listener.Close() })
	held := make(chan struct{}, 16)
	relay := func(near net.Conn) {
		defer near.Close()
		far, err := net.Dial("unix", socket)
		if err != nil {
			return
		}
		defer far.Close()
		go func() { _, _ = io.Copy(near, far) }()
		r := bufio.NewReader(near)
		for length, err := r.Peek(4); err == nil; length, err = r.Peek(4) {
			call := make([]byte, endian.BigEndian.Uint32(length))
			if _, err := io.ReadFull(r, call); err != nil {
				return
			}
			if slices.Contains(procedures, endian.BigEndian.Uint32(call[12:])) && bytes.Contains(call, []byte(uuid)) {
				held <- struct{}{}
			} else if _, err := far.Write(call); err != nil {
				return
			}
		}
	}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go relay(near)
		}
	}()
	return listener.Addr().String(), held
}
