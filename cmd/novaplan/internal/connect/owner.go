package connect

import (
	"context"

	"github.com/novaplan/novaplan/reconcile"
)

// OpenOwner is like OpenShared, but connects to whichever command holds the record.
func OpenOwner(ctx context.Context, loc Location) (*Session, error) {
	if loc.Server == nil && loc.checkLocalStack() == nil {
		if s := dialOwner(ctx, loc); s != nil {
			return s, nil
		}
	}
	return OpenShared(ctx, loc, reconcile.Options{})
}
