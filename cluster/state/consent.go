package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// CheckConsent compares a folder's spec with its quota and the applied spec; see stack.CheckConsent.
func (st State) CheckConsent(part *spec.Spec) (refused, kept []stack.Conflict) {
	q := st.QuotaOf(part.TenantName())
	if q == nil || st.Level < levelTeams {
		return nil, nil
	}
	return stack.CheckConsent(q, st.Whole().DefaultPool(), st.Part(part.Stack), part)
}

// checkWantedDisks refuses a PutObjects that asks for a pool or a VLAN without consent, or for disks while the trash is
// full. It leaves sharing alone, which clients can ask for only with a credential of the fleet.
func (st State) checkWantedDisks(c *PutObjects) *Refusal {
	q := st.QuotaOf(c.Stack)
	if q == nil || st.Level < levelTeams {
		return nil
	}
	var before, after spec.Spec
	for _, p := range c.Puts {
		if p.Delete || p.Task == TaskRestore || p.Block.Instance == nil && p.Block.Volume == nil && p.Block.Network == nil {
			continue
		}
		p.Block.addTo(&after)
		if old, ok := st.Objects.Get(string(p.Address)); ok {
			old.Block.addTo(&before)
		}
	}
	if refused, _ := stack.CheckConsent(q, st.Whole().DefaultPool(), &before, &after); len(refused) > 0 {
		return refuse(OverQuota, "%s", refused[0].Summary)
	}
	if slices.ContainsFunc(c.Puts, Put.makesDisks) {
		return st.CheckTrash(c.Stack)
	}
	return nil
}

// TimeToShutDown returns how long the guest may take to release a device, or to shut down before its power is cut; see
// State.ShutdownOf. The default grows to a second for each GiB of memory, because a large guest has large caches.
func (in *Instance) TimeToShutDown() time.Duration {
	if in.ShutdownTimeout != spec.DefaultShutdownTimeout {
		return in.ShutdownTimeout
	}
	return max(in.ShutdownTimeout, time.Duration(in.Size.MemoryMiB>>10)*time.Second)
}

// CapTimeout returns how long an operation may wait for a guest whose block asks for d. On a draining host, max_timeout
// binds even a block that is older. The built-in default doesn't, so that an upgrade cuts no shutdown short.
func (st State) CapTimeout(in *Instance, d time.Duration) time.Duration {
	if limit, limited := st.drainTimeout(in); limited {
		return min(d, limit)
	}
	return d
}

// drainTimeout returns the written max_timeout of a tenant's guest on a draining host.
func (st State) drainTimeout(in *Instance) (limit time.Duration, limited bool) {
	tenant, whole := in.Address.Tenant(), st.Whole()
	if tenant == "" || st.HostMode(in.Host) != spec.ModeDrain {
		return 0, false
	}
	written := whole.QuotaOf(tenant).Over(whole.QuotaOf(spec.AllTenants))
	seconds, limited := written.Limit(spec.QuotaMaxTimeout)
	limit = max(spec.DefaultShutdownTimeout, time.Duration(seconds)*time.Second)
	return limit, limited && !written.Allows(spec.QuotaHoldHosts)
}
