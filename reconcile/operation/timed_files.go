package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	return callWithin(ctx, t, "StatFiles", t.call, func(ctx context.Context) (map[string]hypervisor.FileInfo, error) {
		return t.Host.StatFiles(ctx, paths)
	})
}
