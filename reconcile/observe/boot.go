package observe

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// readBoot notes the ID of a claimed host's boot. A host that refuses isn't asked again at once, because the question
// causes events, and so the next observation.
func (ob Observer) readBoot(ctx context.Context, v *visit) {
	host, can := hypervisor.As[hypervisor.BootIdentifier](v.conn)
	if !can || !ob.Background || !v.seen.Claimed {
		return
	}
	v.seen.HidesBoot = ob.Brief && v.before != nil && v.before.HidesBoot
	if v.seen.HidesBoot {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(v.conn, asideTimeout))
	defer cancel()
	boot, err := host.BootID(ctx)
	v.seen.HidesBoot = err != nil
	if err == nil {
		v.seen.Boot = boot
	}
}
