//go:build lab

package libvirt_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// wantVNC shakes hands with a guest's VNC server, until that has told the guest's name.
func wantVNC(t *testing.T, host hypervisor.Host, def hypervisor.Definition) {
	t.Helper()
	viewer, server := net.Pipe()
	must(t, viewer.SetDeadline(time.Now().Add(time.Minute)))
	done := make(chan error, 1)
	go func() {
		done <- host.OpenDisplay(t.Context(), def.UUID, hypervisor.VNC, server)
		server.Close()
	}()
	go func() { _, _ = io.WriteString(viewer, "RFB 003.008\n\x01\x01") }() // A failure shows in the read.
	shown, err := bufio.NewReader(viewer).ReadString(')')
	viewer.Close()
	if err = errors.Join(err, <-done); err != nil || !strings.Contains(shown, def.Name) {
		t.Errorf("the display shows %q: %v", shown, err)
	}
}

// wantDisplay starts a guest through a URI, and opens its display there.
func wantDisplay(t *testing.T, name, uri string) {
	host := openHost(t, name, uri)
	def := smallDefinition(t, host)
	must(t, host.DefineDomain(t.Context(), def))
	must(t, host.StartDomain(t.Context(), def.UUID))
	wantVNC(t, host, def)
}

// toLoopback is a script that defines the displays of the domain $0 as earlier releases have.
const toLoopback = `virsh dumpxml "$0" |
	sed "s|<listen type='socket'/>|<listen type='address' address='127.0.0.1'/>|; s|<graphics |&autoport='yes' |" |
	virsh define /dev/stdin`

// TestDisplayOverTCP begins with a guest whose displays are on the loopback, as earlier releases have started them.
func TestDisplayOverTCP(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	kvm1, kvm2 := lab.Hosts[0], lab.Hosts[1]
	a, b := openHost(t, "kvm1", kvm1.URI), openHost(t, "kvm2", kvm2.URI)
	def := smallDefinition(t, b)
	def.SPICE = true
	must(t, a.DefineDomain(ctx, def))
	lab.Exec("kvm1", "sh", "-ec", toLoopback+`; virsh start "$0"`, def.Name)
	ports := func(host string) []string { // on which the guest's QEMU listens
		return strings.Fields(lab.Exec(host, "sh", "-c",
			`ss -Hltnp | grep "pid=$(cat /run/libvirt/qemu/$0.pid)," | awk '{print $4}' | sort`, def.Name))
	}
	document, before := lab.Virsh("kvm1", "dumpxml", def.UUID), ports("kvm1")
	wantVNC(t, a, def)
	wantVNC(t, a, def)
	wantError(t, "SPICE on the loopback", a.OpenDisplay(ctx, def.UUID, hypervisor.SPICE, new(bytes.Buffer)),
		hypervisor.ErrUnsupported)
	if now := ports("kvm1"); len(now) != 2 || !slices.Equal(now, before) ||
		lab.Virsh("kvm1", "dumpxml", def.UUID) != document {
		t.Errorf("the guest has changed: it listened on %v, and now on %v", before, now)
	}
	for _, listener := range before {
		_, port, _ := net.SplitHostPort(listener)
		if conn, err := net.Dial("tcp", net.JoinHostPort(kvm1.Address, port)); err == nil {
			conn.Close()
			t.Errorf("port %s answers a stranger", port)
		}
	}

	must(t, a.Migrate(ctx, def.UUID, hypervisor.MigrateRequest{
		Dest: hypervisor.Target{Name: "kvm2", URI: kvm2.URI}, Stamp: def.Stamp,
	}, nil))
	wantVNC(t, b, def)
	if now := ports("kvm2"); len(now) > 0 {
		t.Errorf("after its migration it listens on %v", now)
	}
	must(t, b.DestroyDomain(ctx, def.UUID))
	lab.Exec("kvm2", "sh", "-ec", toLoopback, def.Name)
	if d, err := b.GetDomain(ctx, def.UUID); err != nil || !d.DisplayPort {
		t.Errorf("its port isn't reported: %v", err)
	}
	must(t, b.StartDomain(ctx, def.UUID))
	wantVNC(t, b, def)
	if now := ports("kvm2"); len(now) > 0 {
		t.Errorf("after its next start it listens on %v", now)
	}
	if list := lab.Virsh("kvm2", "list", "--all"); strings.Contains(list, "np-display") {
		t.Errorf("a connector is left:\n%s", list)
	}
}
