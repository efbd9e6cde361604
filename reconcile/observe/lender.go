package observe

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ListLender is implemented by hosts that answer an observation with less work than ListDomains and PeekVolumes take.
// Unless a method fails, it calls use with a list that is valid until use returns; what its elements point to stays
// valid. A stamp may lack its fleet, instance, request and record. A volume needs only Name, Path, Bytes and Allocated.
type ListLender interface {
	LendDomains(ctx context.Context, use func([]hypervisor.Domain)) error
	LendVolumes(ctx context.Context, pool hypervisor.Pool, use func([]hypervisor.Volume)) error
}

func withDomains(ctx context.Context, conn hypervisor.Host, use func([]hypervisor.Domain)) error {
	if l, ok := conn.(ListLender); ok {
		return l.LendDomains(ctx, use)
	}
	domains, err := conn.ListDomains(ctx)
	if err == nil {
		use(domains)
	}
	return err
}

func withVolumes(ctx context.Context, conn hypervisor.Host, pool hypervisor.Pool, use func([]hypervisor.Volume)) error {
	if l, ok := conn.(ListLender); ok {
		return l.LendVolumes(ctx, pool, use)
	}
	volumes, err := peekVolumes(ctx, conn, pool)
	if err == nil {
		use(volumes)
	}
	return err
}
