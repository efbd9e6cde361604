//go:build lab

package libvirt_test

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestSlowStartsLeaveTheHostReadable holds more starts than libvirt serves on one connection.
func TestSlowStartsLeaveTheHostReadable(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	host := openHost(t, "kvm1", lab.Hosts[0].URI)
	const script = `#!/bin/bash
case "$*" in *guest=*) while [ -e "$0.hold" ]; do sleep 1; done ;; esac
exec "/usr/bin/qemu-system-$(uname -m)" "$@"
`
	emulator := lab.Shared.Outside + "/slow-qemu"
	must(t, os.WriteFile(emulator, []byte(script), 0o755))
	must(t, os.WriteFile(emulator+".hold", nil, 0o644))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var starts sync.WaitGroup
	defer starts.Wait()
	defer os.Remove(emulator + ".hold")
	for range 6 {
		def := smallDefinition(t, host)
		def.Patch = []hypervisor.XMLEdit{
			{Add: "/domain/devices", XML: "<emulator>" + lab.Shared.Inside + "/slow-qemu</emulator>"},
		}
		must(t, host.DefineDomain(ctx, def))
		starts.Go(func() {
			if err := host.StartDomain(ctx, def.UUID); err != nil {
				t.Error(err)
			}
		})
		eventually(t, "see it starting", func() bool {
			d, err := host.GetDomain(ctx, def.UUID)
			must(t, err)
			return d.Power == hypervisor.PowerPaused && d.PauseReason == "starting_up" && d.Held
		})
	}
	_, err := host.ListDomains(hypervisor.WithMaxAge(ctx, time.Minute))
	must(t, err)
}
