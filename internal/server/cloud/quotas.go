package cloud

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Unlimited is the limit of a resource that has none.
const Unlimited = spec.Unlimited

// Quota is the limits and the usage of a project.
type Quota struct {
	Limits, Used map[spec.Resource]int64
}

// DefaultQuota returns the quota of an empty project that nobody has set limits for.
func (v *View) DefaultQuota() Quota { return v.limitsOf(spec.AllTenants) }

// limitsOf returns a project's quota without its usage.
func (v *View) limitsOf(project string) Quota {
	limits := map[spec.Resource]int64{state.QuotaMetadata: MaxMetadataItems}
	if inForce := v.State.QuotaOf(project); inForce != nil {
		maps.Copy(limits, inForce.Limits)
	}
	for r, limit := range v.State.ClientLimits(project).Limits {
		if !slices.Contains(spec.Resources, r) {
			limits[r] = limit
		}
	}
	return Quota{Limits: limits, Used: map[spec.Resource]int64{}}
}

// maxMetadataQuota keeps a server with the longest keys and values within one entry of the log.
const maxMetadataQuota = 512

func (v *View) metadataLimit(tenant string) int {
	return int(v.limitsOf(v.ProjectOf(tenant)).Limit(state.QuotaMetadata))
}

// Limit returns the limit of a resource, or Unlimited.
func (q Quota) Limit(r spec.Resource) int64 {
	if limit, limited := q.Limits[r]; limited {
		return limit
	}
	return Unlimited
}

// QuotaOf returns the quota of a tenant's project. A folder's quota block decides all the resources that it could
// state.
func (v *View) QuotaOf(tenant string) Quota {
	q := v.limitsOf(v.ProjectOf(tenant))
	maps.Copy(q.Used, v.usageOf(tenant))
	return q
}

// countedUsage is the usage of a project in one version of the record.
type countedUsage struct {
	index  uint64
	tenant string
	used   map[spec.Resource]int64
}

// usageOf returns the usage of a project, which the caller must not change. Counting costs as much as the project is
// large, and a dashboard asks several services for it at once, so the last count is kept.
func (v *View) usageOf(tenant string) map[spec.Resource]int64 {
	if last := v.usage.Load(); last != nil && last.index == v.State.Index && last.tenant == tenant {
		return last.used
	}
	used := v.State.QuotaUsageOf(tenant)
	used[state.QuotaKeypairs] = countOwn(v, v.Spec().Keypairs, tenant)
	used[state.QuotaGroups] = countOwn(v, v.Spec().Groups, tenant)
	v.usage.Store(&countedUsage{v.State.Index, tenant, used})
	return used
}

// countOwn counts the blocks of a project that are not deleted.
func countOwn[T any, B spec.Block[T]](v *View, blocks []T, tenant string) (n int64) {
	blocks = stack.Of[T, B](blocks, tenant)
	for i := range blocks {
		if o, ok := v.State.Objects.Get(string(B(&blocks[i]).Head().Address)); !ok || !o.Deleted {
			n++
		}
	}
	return n
}

// SetQuota changes limits of a tenant's project. A limit below what is in use needs force.
func (v *View) SetQuota(ctx context.Context, tenant string, limits map[spec.Resource]int64, force bool) error {
	return v.editQuota(ctx, tenant, func(own map[spec.Resource]int64) error {
		now := v.QuotaOf(tenant)
		for _, r := range slices.Sorted(maps.Keys(limits)) {
			switch limit := limits[r]; {
			case limit == now.Limit(r):
			case limit < Unlimited:
				return Errorf(Invalid, "Quota limit %d for %s must be -1 or greater.", limit, r)
			case r == state.QuotaMetadata && (limit == Unlimited || limit > maxMetadataQuota):
				return Errorf(Invalid, "Quota limit for %s must be from 0 to %d.", r, maxMetadataQuota)
			case v.isLimitInFolder(tenant, r):
				return v.quotaInFolder(tenant)
			case limit == Unlimited:
				own[r] = Unlimited
			case limit < now.Used[r] && !force:
				return Errorf(Invalid, "Quota limit %d for %s must be greater than or equal to already used and "+
					"reserved %d.", limit, r, now.Used[r])
			default:
				own[r] = limit
			}
		}
		return nil
	})
}

// isLimitInFolder reports whether a quota block decides a limit. That of all tenants decides only those that it states.
func (v *View) isLimitInFolder(tenant string, r spec.Resource) bool {
	block := v.Spec().QuotaOf(v.ProjectOf(tenant))
	if block == nil {
		return false
	}
	_, states := block.Limits[r]
	return states || tenant != spec.AllTenants && slices.Contains(spec.Resources, r)
}

// SetDefaultQuota changes the limits of every project that has none of its own: Nova's quota class "default".
func (v *View) SetDefaultQuota(ctx context.Context, limits map[spec.Resource]int64) error {
	return v.SetQuota(ctx, spec.AllTenants, limits, true)
}

// ResetQuota removes the limits that clients have set for a tenant's project: those named, or else all.
func (v *View) ResetQuota(ctx context.Context, tenant string, only ...spec.Resource) error {
	return v.editQuota(ctx, tenant, func(own map[spec.Resource]int64) error {
		if len(own) == 0 && v.Spec().QuotaOf(v.ProjectOf(tenant)) != nil {
			return v.quotaInFolder(tenant)
		}
		maps.DeleteFunc(own, func(r spec.Resource, _ int64) bool { return only == nil || slices.Contains(only, r) })
		return nil
	})
}

func (v *View) quotaInFolder(tenant string) error {
	project := v.ProjectOf(tenant)
	at := v.Spec().QuotaOf(project).Source
	return Errorf(Conflict, "The folder that has the hosts states the quota of %s: make the change in its quota block "+
		"(%s, line %d), and run `novaplan apply`.", project, at.File, at.Line).Because(FolderOwned)
}

// editQuota passes a copy of the limits that clients have set to edit, and stores the result.
func (v *View) editQuota(ctx context.Context, tenant string, edit func(map[spec.Resource]int64) error) error {
	if err := v.RequireAdmin("change quotas"); err != nil {
		return err
	}
	return v.Edit(ctx, func() ([]state.Put, error) {
		project := v.ProjectOf(tenant)
		p, before := v.NewUniqueObject("", state.KindQuota, project), map[spec.Resource]int64{}
		if o := v.State.ClientQuota(project); o != nil {
			p, before = o.Edit(), o.Override.Limits
		}
		limits := maps.Clone(before)
		if err := edit(limits); err != nil || maps.Equal(limits, before) {
			return nil, err
		}
		p.Override, p.Delete = &state.Override{Limits: limits}, len(limits) == 0
		p.Action = "quota of " + project + " set through the API:"
		for _, r := range slices.Sorted(maps.Keys(limits)) {
			p.Action += fmt.Sprintf(" %s=%d", r, limits[r])
		}
		if p.Delete {
			p.Action += " the defaults"
		}
		return []state.Put{p}, nil
	})
}
