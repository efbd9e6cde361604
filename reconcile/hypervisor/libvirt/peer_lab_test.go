//go:build lab

package libvirt_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestLoginToAPeer(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	host, peer, ctx := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), lab.Hosts[1], t.Context()

	uri, logins := hangUpEarly(t, lab, peer)
	must(t, host.CheckPeer(ctx, uri))
	if got := logins.Load(); got != 2 {
		t.Errorf("%d logins to a peer whose hangup overwrites the result, want 2", got)
	}
	for range 4 { // Here timing decides whether the result is overwritten.
		must(t, host.CheckPeer(ctx, peer.SSHURI()))
	}
	stranger := strings.Replace(peer.SSHURI(), "root@", "nobody@", 1)
	wantError(t, "login of another user", host.CheckPeer(ctx, stranger), hypervisor.ErrRefused)

	lab.CrashLibvirtd(peer.Name)
	defer lab.StartLibvirtd(peer.Name)
	for _, uri := range []string{peer.SSHURI(), peer.URI, uri} {
		wantError(t, "no libvirtd at "+uri, host.CheckPeer(ctx, uri), hypervisor.ErrRefused)
	}
}

func TestLoginBetweenReleases(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 2,
		labtest.Traits("kvm1", "release=bullseye", "lang=de"), labtest.Traits("kvm2", "release=trixie", "lang=de"))
	for i, source := range lab.Hosts {
		host, peer := openHost(t, source.Name, source.UnixURI()), lab.Hosts[1-i]
		uri, _ := hangUpEarly(t, lab, peer)
		must(t, host.CheckPeer(t.Context(), uri))
		peer.Socket += ".none"
		uri, _ = hangUpEarly(t, lab, peer)
		wantError(t, "no libvirtd, from "+source.Name, host.CheckPeer(t.Context(), uri), hypervisor.ErrRefused)
	}
}

// hangUpEarly starts a proxy for a peer's libvirtd that hangs up instead of answering the call that closes a
// connection. A busy host sees the same by chance. It returns the proxy's URI and a count of its connections.
func hangUpEarly(t *testing.T, lab *labtest.Lab, peer labtest.Host) (string, *atomic.Int64) {
	listener, err := net.Listen("tcp", net.JoinHostPort(lab.Gateway, "0"))
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	var connections atomic.Int64
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			connections.Add(1)
			go relayUntilClose(client, peer.Socket)
		}
	}()
	return "qemu+tcp://" + listener.Addr().String() + "/system", &connections
}

// relayUntilClose connects a client with libvirtd's socket until it calls REMOTE_PROC_CONNECT_CLOSE.
func relayUntilClose(client net.Conn, socket string) {
	const remoteProgram, connectClose = 0x20008086, 2
	defer client.Close()
	daemon, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer daemon.Close()
	go func() { _, _ = io.Copy(client, daemon) }()
	for {
		var header struct{ Length, Program, Version, Procedure uint32 }
		var message bytes.Buffer
		from := io.TeeReader(client, &message)
		if binary.Read(from, binary.BigEndian, &header) != nil {
			return
		}
		// Closing a socket with unread data would reset it.
		_, err := io.CopyN(io.Discard, from, int64(header.Length)-int64(binary.Size(header)))
		if err != nil || header.Program == remoteProgram && header.Procedure == connectClose {
			return
		}
		if _, err := message.WriteTo(daemon); err != nil {
			return
		}
	}
}
