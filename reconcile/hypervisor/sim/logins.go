package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// askAgent runs f on a domain whose guest has booted. A simulated guest has every user, and its keys last as long as
// its domain.
func (c *conn) askAgent(ctx context.Context, method, uuid string, f func(*domain) error) error {
	return c.updateDomain(ctx, method, uuid, func(t *txn, d *domain) error {
		if d.Power != hypervisor.PowerRunning || d.Unready || t.now.Before(d.BootedAt) {
			return hypervisor.ErrAgentSilent
		}
		return f(d)
	})
}

// AuthorizedKeys implements hypervisor.Guests.
func (c *conn) AuthorizedKeys(ctx context.Context, uuid, user string) ([]string, error) {
	return call(ctx, c, "AuthorizedKeys", func(t *txn) ([]string, error) {
		d, err := c.host.findDomain(uuid)
		switch {
		case err != nil, d.Power != hypervisor.PowerRunning, d.Unready, t.now.Before(d.BootedAt):
			return nil, hypervisor.ErrAgentSilent
		case d.Keys[user] == nil:
			return nil, fmt.Errorf("the keys of %s: %w", user, hypervisor.ErrNotFound)
		}
		return slices.Clone(d.Keys[user]), nil
	})
}

// AuthorizeKeys implements hypervisor.Guests.
func (c *conn) AuthorizeKeys(ctx context.Context, uuid, user string, lines []string) error {
	return c.askAgent(ctx, "AuthorizeKeys", uuid, func(d *domain) error {
		d.setKeys(user, append(d.keysBut(user, lines), lines...))
		return nil
	})
}

// RevokeKeys implements hypervisor.Guests.
func (c *conn) RevokeKeys(ctx context.Context, uuid, user string, lines []string) error {
	return c.askAgent(ctx, "RevokeKeys", uuid, func(d *domain) error {
		d.setKeys(user, d.keysBut(user, lines))
		return nil
	})
}

// RewriteKeys implements hypervisor.Guests.
func (c *conn) RewriteKeys(ctx context.Context, uuid, user string, lines []string) error {
	return c.askAgent(ctx, "RewriteKeys", uuid, func(d *domain) error {
		d.setKeys(user, append([]string{}, lines...))
		return nil
	})
}

func (d *domain) keysBut(user string, lines []string) []string {
	return slices.DeleteFunc(append([]string{}, d.Keys[user]...), func(l string) bool { return slices.Contains(lines, l) })
}

// setKeys replaces the map, which a migration's copy of the domain may share.
func (d *domain) setKeys(user string, lines []string) {
	keys := map[string][]string{}
	maps.Copy(keys, d.Keys)
	keys[user] = lines
	d.Keys = keys
}

// SetPassword implements hypervisor.Guests. The password is kept nowhere.
func (c *conn) SetPassword(ctx context.Context, uuid, _, _ string) error {
	return c.askAgent(ctx, "SetPassword", uuid, func(*domain) error { return nil })
}
