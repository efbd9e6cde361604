package libvirt

import (
	"fmt"
	"strings"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestMigrateFlags(t *testing.T) {
	always := golibvirt.MigratePeer2peer | golibvirt.MigrateLive | golibvirt.MigratePersistDest |
		golibvirt.MigrateUndefineSource | golibvirt.MigrateChangeProtection
	cases := map[string]struct {
		req       hypervisor.MigrateRequest
		with, not golibvirt.DomainMigrateFlags
	}{
		"plain": {hypervisor.MigrateRequest{}, always,
			golibvirt.MigrateUnsafe | golibvirt.MigrateNonSharedInc | golibvirt.MigrateTLS},
		"shared": {hypervisor.MigrateRequest{SharedStorage: true}, always | golibvirt.MigrateUnsafe,
			golibvirt.MigrateNonSharedInc},
		"copy": {hypervisor.MigrateRequest{CopyDisks: []string{"/a"}}, always | golibvirt.MigrateNonSharedInc,
			golibvirt.MigrateUnsafe},
		"encrypted": {hypervisor.MigrateRequest{Encrypted: true, PostCopy: true},
			always | golibvirt.MigrateTLS | golibvirt.MigrateParallel, golibvirt.MigratePostcopy},
	}
	for name, c := range cases {
		got := migrationFlags(c.req, migrationSource{virtType: "kvm"})
		if got&c.with != c.with || got&c.not != 0 {
			t.Errorf("%s: flags %#x", name, got)
		}
	}
}

func TestOnlyGuestsThatCouldLoseWritesArePaused(t *testing.T) {
	old := migrationSource{virtType: "qemu", qemu: 7_002_022}
	cases := map[string]struct {
		req    hypervisor.MigrateRequest
		source migrationSource
		live   bool
	}{
		"emulated":         {source: old},
		"last affected":    {source: migrationSource{virtType: "qemu", qemu: 8_002_010}},
		"fixed":            {source: migrationSource{virtType: "qemu", qemu: 9_000_000}, live: true},
		"kvm":              {source: migrationSource{virtType: "kvm", qemu: old.qemu}, live: true},
		"limited speed":    {req: hypervisor.MigrateRequest{BandwidthMiBps: 16}, source: old},
		"limited downtime": {req: hypervisor.MigrateRequest{MaxDowntimeMs: 500}, source: old, live: true},
		"post-copy":        {req: hypervisor.MigrateRequest{PostCopy: true}, source: old, live: true},
	}
	for name, c := range cases {
		if live := migrationFlags(c.req, c.source)&golibvirt.MigrateLive != 0; live != c.live {
			t.Errorf("%s: live is %t", name, live)
		}
	}
}

func TestMigrateParams(t *testing.T) {
	const text = `<domain><metadata/><devices><disk><source file="/a"/><target dev="vda"/></disk>` +
		`<disk><source file="/b"/><target dev="vdb"/></disk></devices></domain>`
	params, err := migrationParams(hypervisor.MigrateRequest{
		Stamp: hypervisor.Stamp{Generation: 8}, CopyDisks: []string{"/b", "/a"}, BandwidthMiBps: 30, Address: "fd00::2",
	}, text, text)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, param := range params {
		value := fmt.Sprint(param.Value.I)
		if strings.Contains(value, `generation="8"`) {
			value = "XML with the stamp"
		}
		got = append(got, param.Field+"="+value)
	}
	want := []string{
		"destination_xml=XML with the stamp", "persistent_xml=XML with the stamp", "migrate_uri=tcp://[fd00::2]",
		"bandwidth=30", "migrate_disks=vdb", "migrate_disks=vda",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestPeerMustMeanTheSameElsewhere(t *testing.T) {
	if _, err := parsePeer("qemu:///system"); err == nil || !strings.Contains(err.Error(), "peer_uri") {
		t.Errorf("got %v", err)
	}
	if _, err := parsePeer("qemu+tcp://kvm2/system"); err != nil {
		t.Error(err)
	}
}
