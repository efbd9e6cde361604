package convert

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// FromOverride says who has made an object that has an Override. It returns nil for nil.
func FromOverride(o *state.Object) *wire.ThroughAPI {
	if o == nil {
		return nil
	}
	return &wire.ThroughAPI{By: o.Override.By, At: o.Updated, Reason: o.Override.Reason}
}
