package sim

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func tpmOf(def *hypervisor.Definition) spec.TPM {
	tpm, _ := spec.ParseTPM(nil, def.Properties) // The planner has checked them.
	return tpm
}

// tpmKey returns the key of a guest's TPM in hostState.TPMs, or "" if it has none.
func tpmKey(def *hypervisor.Definition) string {
	if version := def.Properties[spec.PropertyTPMVersion]; version != "" {
		return def.UUID + "/" + version
	}
	return ""
}

// putTPM replaces a TPM's state, or deletes it if content is empty.
func (t *txn) putTPM(h *host, key, content string) {
	if key == "" {
		return
	}
	h.TPMs = spec.MergeProperties(h.TPMs, map[string]string{key: content})
	if content == "" {
		delete(h.TPMs, key)
	}
	t.logHost(h)
}

// useTPM adds a start to the state of a guest's TPM. A state thus begins with all those that it descends from.
func (t *txn) useTPM(h *host, def *hypervisor.Definition) {
	if key := tpmKey(def); key != "" {
		t.putTPM(h, key, fmt.Sprintf("%s%s@%d;", h.TPMs[key], h.name, t.now.UnixMilli()))
	}
}

// ReadTPM implements hypervisor.TPMs.
func (c *conn) ReadTPM(ctx context.Context, uuid, version string) ([]byte, error) {
	return call(ctx, c, "ReadTPM", func(*txn) ([]byte, error) { return []byte(c.host.TPMs[uuid+"/"+version]), nil })
}

// SwapTPM implements hypervisor.TPMs.
func (c *conn) SwapTPM(ctx context.Context, uuid, version string, old, next []byte) error {
	key, was, now := uuid+"/"+version, string(old), string(next)
	_, err := call(ctx, c, "SwapTPM", func(t *txn) (none, error) {
		if d := c.host.domains[uuid]; d != nil && d.Power.Active() || c.host.TPMs[key] != was {
			return none{}, fmt.Errorf("TPM of %s: %w: it is in use, or has changed", uuid, hypervisor.ErrState)
		}
		t.putTPM(c.host, key, now)
		return none{}, nil
	})
	return err
}
