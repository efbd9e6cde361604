//go:build lab

package libvirt_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
)

// way is a source and a destination in a lab.
type way struct {
	t        *testing.T
	lab      *labtest.Lab
	from, to labtest.Host
	source   hypervisor.Host
	req      hypervisor.RouteRequest
}

func newWay(t *testing.T, lab *labtest.Lab, from, to string) *way {
	w := &way{t: t, lab: lab.ForTest(t), from: lab.Host(from), to: lab.Host(to)}
	w.source = openHost(t, from, w.from.UnixURI())
	w.req.Dest = hypervisor.Target{Name: to, URI: w.to.UnixURI(), PeerURI: w.to.URI}
	return w
}

func (w *way) wantRoute(want hypervisor.Route) hypervisor.Route {
	w.t.Helper()
	if got, err := w.source.FindRoute(w.t.Context(), w.req); err != nil || got != want {
		w.t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	return want
}

func (w *way) wantFault(fault hypervisor.RouteFault, via string) {
	w.t.Helper()
	_, err := w.source.FindRoute(w.t.Context(), w.req)
	if got, ok := errors.AsType[*hypervisor.RouteError](err); !ok || got.Fault != fault || got.Via != via {
		w.t.Errorf("got %v; want fault %d at %s", err, fault, via)
	}
	w.t.Log(err)
}

// moveGuest migrates a new guest and its local disk to an address.
func (w *way) moveGuest(address string) {
	t, ctx := w.t, w.t.Context()
	t.Helper()
	dest := openHost(t, w.to.Name, w.to.UnixURI())
	def, pool := smallDefinition(t, dest), hypervisor.Pool{Path: w.from.Local.Inside}
	for _, host := range []hypervisor.Host{w.source, dest} {
		_, err := host.EnsurePool(ctx, pool)
		must(t, err)
		_, err = host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: def.Name, Format: "qcow2", Bytes: 1 << 20})
		must(t, err)
	}
	def.Machine, def.CPU = "pc-q35-5.2", `<cpu mode="custom"><model>qemu64</model></cpu>`
	def.Disks = []hypervisor.Disk{{Path: pool.Path + "/" + def.Name, Format: "qcow2", Role: hypervisor.DiskRoot}}
	must(t, w.source.DefineDomain(ctx, def))
	must(t, w.source.StartDomain(ctx, def.UUID))
	must(t, w.source.Migrate(ctx, def.UUID, hypervisor.MigrateRequest{
		Dest: w.req.Dest, Address: address, Encrypted: w.req.Encrypted, Stamp: def.Stamp,
		CopyDisks: []string{def.Disks[0].Path},
	}, nil))
	wantRunningOnlyAt(t, def.UUID, dest, w.source)
	must(t, dest.DestroyDomain(ctx, def.UUID))
}

// block makes the destination's firewall stop migration data for one of its addresses, until the test ends.
func (w *way) block(address, verdict string) {
	rule := "INPUT -p tcp --syn --dport 49152:49215 -d " + address + " -j " + verdict
	w.lab.Exec(w.to.Name, strings.Fields("iptables -A "+rule)...)
	w.t.Cleanup(func() {
		_, err := w.lab.Do(context.Background(), "exec", strings.Fields(w.to.Name+" iptables -D "+rule)...)
		must(w.t, err)
	})
}

// probes counts the probes on both hosts.
func (w *way) probes() int {
	return strings.Count(w.lab.Virsh(w.from.Name, "list", "--all")+w.lab.Virsh(w.to.Name, "list", "--all"), "np-probe")
}

// TestRoutes uses German hosts with an unprivileged QEMU. kvm1 has a migration_host, and kvm2's name doesn't resolve.
func TestRoutes(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 2, labtest.MigrationNet(), labtest.Traits("kvm1", "lang=de", "user=libvirt-qemu"),
		labtest.Traits("kvm2", "lang=de", "user=libvirt-qemu", "names=none"))
	configure(t, lab, lab.Hosts[0], fmt.Sprintf("migration_host = %q", lab.Hosts[0].MigrationAddress))
	configure(t, lab, lab.Hosts[1], `migration_address = "::"`)
	for _, c := range []struct {
		name, from, to string
		test           func(*way)
	}{
		{"unresolved name", "kvm1", "kvm2", testUnresolvedName},
		{"migration_host", "kvm2", "kvm1", testMigrationHost},
		{"inbound address", "kvm1", "kvm2", testInboundAddress},
		{"dropped packets", "kvm2", "kvm1", testDroppedPackets},
		{"certificates", "kvm1", "kvm2", testCertificates},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWay(t, lab, c.from, c.to)
			c.test(w)
			eventually(t, "no probe is left", func() bool { return w.probes() == 0 })
		})
	}
}

func testUnresolvedName(w *way) {
	must(w.t, w.source.CheckPeer(w.t.Context(), w.to.URI))
	wantError(w.t, "login at a closed port", w.source.CheckPeer(w.t.Context(), "qemu+tcp://"+w.to.Address+":9/system"),
		hypervisor.ErrRefused)
	allowed, err := os.ReadFile("/proc/sys/vm/unprivileged_userfaultfd")
	w.req.PostCopy = true
	w.wantRoute(hypervisor.Route{
		Address: w.to.Address, Via: w.to.Address, Bypassed: "kvm2.example.org",
		NoPostCopy: err != nil || allowed[0] == '0',
	})
}

func testMigrationHost(w *way) {
	w.req.Dest.PeerURI = "qemu+ssh://alias/system" // Only ssh would know this name.
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() { w.wantRoute(hypervisor.Route{Via: w.to.MigrationAddress}) })
	}
	both.Wait()
	w.req.Dest.PeerURI = w.to.URI // This address works, but is on another network.
	w.block(w.to.MigrationAddress, "REJECT --reject-with tcp-reset")
	w.wantFault(hypervisor.RouteUnreachable, w.to.MigrationAddress)
}

func testInboundAddress(w *way) {
	w.block(w.to.Address, "REJECT --reject-with tcp-reset")
	for i, h := range w.lab.Hosts {
		w.lab.Exec(h.Name, "sh", "-c", "echo 0 > /proc/sys/net/ipv6/conf/eth1/disable_ipv6")
		w.lab.Exec(h.Name, "ip", "address", "add", fmt.Sprintf("fd00:78::%d/64", i+1), "dev", "eth1", "nodad")
	}
	w.req.Address = "fd00:78::2"
	w.moveGuest(w.wantRoute(hypervisor.Route{Address: w.req.Address, Via: w.req.Address}).Address)
}

func testDroppedPackets(w *way) {
	w.block(w.to.MigrationAddress, "DROP")
	var finding sync.WaitGroup
	ctx := w.t.Context()
	finding.Go(func() { _, _ = w.source.FindRoute(ctx, w.req) })
	eventually(w.t, "the source is connecting", func() bool {
		return w.lab.Exec(w.from.Name, "ss", "-Htn", "state", "syn-sent") != ""
	})
	if domains, err := w.source.ListDomains(ctx); err != nil || len(domains) > 0 || w.probes() != 2 {
		w.t.Errorf("meanwhile there are %d probes, and the domains are %v: %v", w.probes(), domains, err)
	}
	must(w.t, w.source.Close()) // This only closes the connections, as a crash would.
	finding.Wait()
	eventually(w.t, "the destination removes its probe", func() bool { return w.probes() == 1 })
	// The source's probe has lost its job only once the connection attempt is over.
	w.lab.Exec(w.to.Name, "iptables", "-I", "INPUT", "-j", "ACCEPT")
	orphan := strings.TrimSpace(w.lab.Virsh(w.from.Name, "list", "--name"))
	eventually(w.t, "the job ends", func() bool {
		return strings.Contains(w.lab.Virsh(w.from.Name, "domjobinfo", orphan), "None")
	})
	w.lab.Exec(w.to.Name, "iptables", "-D", "INPUT", "-j", "ACCEPT")

	hasty, err := libvirt.New(libvirt.Options{DialTimeout: 2 * time.Second}).Open(w.t.Context(),
		hypervisor.Target{Name: w.from.Name, URI: w.from.UnixURI()})
	must(w.t, err)
	defer hasty.Close()
	w.source = hasty
	w.wantFault(hypervisor.RouteUnreachable, w.to.MigrationAddress)
}

func testCertificates(w *way) {
	w.req.Dest.PeerURI = "qemu+tls://" + w.to.Address + "/system?pkipath=/etc/libvirt/pki"
	w.req.Address, w.req.Encrypted = w.to.Address, true
	w.wantFault(hypervisor.RouteNoCertificate, w.to.Address)
	w.req.Encrypted = false
	w.moveGuest(w.to.Address)

	w.req.Encrypted = true
	for _, h := range w.lab.Hosts {
		w.lab.Exec(h.Name, "sh", "-ec", `cd /etc/libvirt/pki; cp cacert.pem ../qemu-pki/ca-cert.pem
			for end in server client; do for part in cert key; do cp client$part.pem ../qemu-pki/$end-$part.pem; done; done
			chown -R libvirt-qemu ../qemu-pki`)
	}
	w.moveGuest(w.wantRoute(hypervisor.Route{Address: w.to.Address, Via: w.to.Address, Encrypted: true}).Address)
	w.sendFile()
	wantDisplay(w.t, w.to.Name, "qemu+tls://"+w.to.Address+"/system?pkipath="+w.from.Config.Outside+"/pki")
	w.req.Address = w.to.MigrationAddress // The certificate doesn't name it.
	w.wantFault(hypervisor.RouteNoHandshake, w.to.MigrationAddress)
}

// configure restarts a host with a line for qemu.conf, certificates for libvirt, and an empty folder for QEMU's.
func configure(t *testing.T, lab *labtest.Lab, h labtest.Host, setting string) {
	lab.Exec(h.Name, "sh", "-ec", `mkdir /etc/libvirt/pki /etc/libvirt/qemu-pki; cd /etc/libvirt/pki
		new="openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256" ca=/srv/shared/ca
		[ -e $ca.pem ] || $new -subj /CN=lab -keyout $ca.key -out $ca.pem
		cp $ca.pem cacert.pem
		$new -subj /CN=host -CA $ca.pem -CAkey $ca.key -keyout clientkey.pem -out clientcert.pem \
			-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:`+h.Address)
	for name, text := range map[string]string{
		"qemu.local.conf": setting + "\n" + `default_tls_x509_cert_dir = "/etc/libvirt/qemu-pki"`,
		"libvirtd.local.conf": `listen_tls = 1
			ca_file = "/etc/libvirt/pki/cacert.pem"
			cert_file = "/etc/libvirt/pki/clientcert.pem"
			key_file = "/etc/libvirt/pki/clientkey.pem"`,
	} {
		must(t, os.WriteFile(filepath.Join(h.Config.Outside, name), []byte(text), 0o600))
	}
	lab.StopLibvirtd(h.Name)
	lab.StartLibvirtd(h.Name)
}

// TestMigrationBetweenReleases moves guests between libvirt 7.0 and 11.3.
func TestMigrationBetweenReleases(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", "release=bullseye", "lang=de", "user=libvirt-qemu"),
		labtest.Traits("kvm2", "release=trixie", "lang=de"))
	for from, to := range map[string]string{"kvm1": "kvm2", "kvm2": "kvm1"} {
		w := newWay(t, lab, from, to)
		must(t, w.source.CheckPeer(t.Context(), w.to.URI))
		w.req.PostCopy = to == "kvm2" // Its QEMU is root.
		w.moveGuest(w.wantRoute(hypervisor.Route{Via: w.to.Address}).Via)
		w.sendFile()
		w.mirrorSparseFile()
		wantDisplay(t, to, w.to.URI)
	}
}
