package cloud

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

// SetPower implements api.Ports.SetPower. A start also wakes a guest that is paused or suspended.
func (c *Cloud) SetPower(ctx context.Context, by auth.Caller, request string, a spec.Address, to spec.Power) error {
	v, err := c.View(by, a.Tenant(), request)
	if err == nil {
		err = v.Edit(ctx, func() ([]state.Put, error) {
			s, t := v.ServerAt(a), Start
			switch {
			case s == nil:
				return nil, Missing("Instance", string(a))
			case to == spec.Stopped:
				t = Stop
			case s.Power == spec.Paused:
				t = Unpause
			case s.Power == spec.Suspended:
				t = Resume
			}
			p, err := v.Begin(s, t)
			return []state.Put{p}, err
		})
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return &wire.Error{Code: wire.CodeRefused, Message: e.Message}
	}
	return err
}
