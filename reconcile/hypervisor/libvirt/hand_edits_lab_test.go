//go:build lab

package libvirt_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestHandEditsRoundTrip follows edits through a new definition, a migration, the patches that keep them, and their
// undoing.
func TestHandEditsRoundTrip(t *testing.T) {
	tier.Of(t, tier.CI)
	lab, ctx := shared.Get(t), t.Context()
	host, other := openHost(t, "kvm1", lab.Hosts[0].URI), openHost(t, "kvm2", lab.Hosts[1].URI)
	def := smallDefinition(t, other)
	check := func(when string, h hypervisor.Host, want string) []hypervisor.HandEdit {
		t.Helper()
		d, err := h.GetDomain(ctx, def.UUID)
		must(t, err)
		var got []string
		for _, e := range d.Edits {
			got = append(got, e.Path[strings.LastIndex(e.Path, "/")+1:]+map[bool]string{true: "(undone)"}[e.Undone])
		}
		if strings.Join(got, " ") != want {
			t.Fatalf("%s: got %+v, want %s", when, d.Edits, want)
		}
		return d.Edits
	}
	virsh := func(host, commands string) { lab.Virsh(host, strings.ReplaceAll(commands, "VM", def.Name)) }
	must(t, host.DefineDomain(ctx, def))
	check("defined", host, "")
	must(t, host.StartDomain(ctx, def.UUID))
	must(t, host.PauseDomain(ctx, def.UUID))
	check("started", host, "")

	const all = "currentMemory description memtune title"
	virsh("kvm1", "setmem VM 24M --config; desc VM --config --live mine; memtune VM --hard-limit 1G --config; "+
		"desc VM --title --live now")
	check("edited", host, all)
	must(t, host.DefineDomain(ctx, def))
	check("defined anew", host, all)
	must(t, host.Migrate(ctx, def.UUID,
		hypervisor.MigrateRequest{Dest: hypervisor.Target{URI: lab.Hosts[1].URI}, Stamp: def.Stamp}, nil))
	for _, e := range check("migrated", other, all) {
		def.Patch = append(def.Patch, hypervisor.XMLEdit(e.Patch))
	}
	must(t, other.DefineDomain(ctx, def))
	check("kept by patches", other, "")
	def.Patch = nil
	must(t, other.DefineDomain(ctx, def))
	check("without the patches", other, "")

	virsh("kvm2", "setmem VM 24M --config; set-lifecycle-action VM poweroff restart --config")
	unfit := def
	unfit.Patch = []hypervisor.XMLEdit{{Set: "/domain/on_reboot", Value: "destroy"}} // QEMU can't do both.
	wantError(t, "define it against its edits", other.DefineDomain(ctx, unfit), hypervisor.ErrEditsRefused)
	check("refused", other, "currentMemory on_poweroff")

	virsh("kvm2", "setmaxmem VM 64M --config; iothreadadd VM 1 --live")
	check("edited again", other, "currentMemory memory on_poweroff iothreads")
	def.DropEdits = true
	must(t, other.DefineDomain(ctx, def))
	check("undone", other, "iothreads(undone)")
	must(t, other.DestroyDomain(ctx, def.UUID))
	must(t, other.StartDomain(ctx, def.UUID))
	check("restarted", other, "")
}
