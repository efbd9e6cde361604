package spec

import (
	"maps"
	"slices"
	"time"
)

// Quota holds one stack's limits and permissions. Only the host stack sets quotas.
type Quota struct {
	Stack  string `json:"stack"` // or AllTenants
	Source Source `json:"source,omitzero"`
	// Limits has the Resources and Terms that are set. In a quota in force, one that is absent is unlimited.
	Limits map[Resource]int64 `json:"limits,omitempty"`
	// Pools lists the pools that a tenant may use beside the default pool; see Spec.DefaultPool.
	Pools []Address `json:"pools,omitempty"`
	// PhysicalNetworks are those on which a tenant may have a network.
	PhysicalNetworks []string `json:"physical_networks,omitempty"`
	// VLANRanges has the VLANs in which it may have a network, unless another stack is there first.
	VLANRanges []VLANRange `json:"network_vlan_ranges,omitempty"`
}

// AllTenants is the Stack of the quota that has the defaults of every tenant.
const AllTenants = "*"

// Unlimited is the limit that lifts a default.
const Unlimited = -1

// Resource is something that a quota limits.
type Resource string

// The resources. Sizes are counted in MiB.
const (
	QuotaInstances Resource = "instances"
	QuotaVCPUs     Resource = "vcpus"
	QuotaRAM       Resource = "ram"
	QuotaDisk      Resource = "disk" // of instances, volumes and replicas
	QuotaVolumes   Resource = "volumes"
	QuotaSnapshots Resource = "snapshots" // including the backups that are kept
	QuotaAddresses Resource = "addresses" // on the networks of other stacks
	QuotaTrash     Resource = "trash"
	QuotaSpecSize  Resource = "spec_size" // of a folder's evaluated spec
	QuotaNetworks  Resource = "networks"  // with a segmentation_id
)

// The terms, which bind only tenants. Durations are in seconds, and a permission is 0 or 1.
const (
	QuotaMaxRetention      Resource = "max_retention"
	QuotaMaxTimeout        Resource = "max_timeout"
	QuotaMinBackupInterval Resource = "min_backup_interval"
	QuotaMaxPriority       Resource = "max_priority"
	QuotaShare             Resource = "share"
	QuotaBackupFolders     Resource = "backup_folders"
	QuotaBackupBuckets     Resource = "backup_buckets"
	QuotaHoldHosts         Resource = "hold_hosts"
	QuotaNetworkChecks     Resource = "network_checks"
)

// Resources lists all that a stack uses an amount of, in the order in which they are shown.
var Resources = []Resource{
	QuotaInstances, QuotaVCPUs, QuotaRAM, QuotaDisk, QuotaVolumes, QuotaSnapshots, QuotaAddresses, QuotaTrash,
	QuotaSpecSize, QuotaNetworks,
}

// Terms lists the limits on single blocks, and the permissions.
var Terms = []Resource{
	QuotaMaxRetention, QuotaMaxTimeout, QuotaMinBackupInterval, QuotaShare, QuotaBackupFolders, QuotaHoldHosts,
	QuotaMaxPriority, QuotaBackupBuckets, QuotaNetworkChecks,
}

// Value returns an amount as a MiB, time.Duration, bool or int64, and Unlimited as the text "unlimited".
func (r Resource) Value(n int64) any {
	if n == Unlimited {
		return "unlimited"
	}
	switch r {
	case QuotaRAM, QuotaDisk, QuotaTrash, QuotaSpecSize:
		return MiB(n)
	case QuotaMaxRetention, QuotaMaxTimeout, QuotaMinBackupInterval:
		return time.Duration(n) * time.Second
	case QuotaShare, QuotaBackupFolders, QuotaBackupBuckets, QuotaHoldHosts, QuotaNetworkChecks:
		return n > 0
	}
	return n
}

// Allows reports whether the quota gives a permission. q may be nil.
func (q *Quota) Allows(permission Resource) bool { return q != nil && q.Limits[permission] > 0 }

// Limit returns a limit, and whether there is one. q may be nil.
func (q *Quota) Limit(r Resource) (limit int64, limited bool) {
	if q != nil {
		limit, limited = q.Limits[r]
	}
	return limit, limited && limit != Unlimited
}

// Over returns q with the limits that it doesn't set taken from base, and with the lists of both. Either may be nil.
func (q *Quota) Over(base *Quota) *Quota {
	both := &Quota{Limits: map[Resource]int64{}}
	for _, layer := range []*Quota{base, q} {
		if layer != nil {
			maps.Copy(both.Limits, layer.Limits)
			both.Stack, both.Source, both.Pools = layer.Stack, layer.Source, append(both.Pools, layer.Pools...)
			both.PhysicalNetworks = append(both.PhysicalNetworks, layer.PhysicalNetworks...)
			both.VLANRanges = slices.Concat(layer.VLANRanges, both.VLANRanges) // A stack's own are used first.
		}
	}
	return both
}

// WithDefaults returns q with a tenant's built-in limits where it sets none. The record decides by these figures, so
// changing one needs a new feature level.
func (q *Quota) WithDefaults() *Quota {
	q = q.Over(&Quota{Limits: map[Resource]int64{
		QuotaInstances: 1000, QuotaVCPUs: 4000, QuotaRAM: 16 << 20, QuotaDisk: 100 << 20, QuotaVolumes: 1000,
		QuotaSnapshots: 10_000, QuotaSpecSize: 4, QuotaNetworks: 10,
		QuotaMaxRetention: 7 * 24 * 3600, QuotaMaxTimeout: 600, QuotaMinBackupInterval: 3600, QuotaMaxPriority: 0,
	}})
	derived := &Quota{Limits: map[Resource]int64{}}
	if n, limited := q.Limit(QuotaInstances); limited {
		derived.Limits[QuotaAddresses] = 4 * min(n, 1<<60)
	}
	if n, limited := q.Limit(QuotaDisk); limited {
		derived.Limits[QuotaTrash] = 3 * min(n, 1<<60)
	}
	return q.Over(derived)
}

// QuotaOf returns the quota block of the stack with that name, or nil.
func (s *Spec) QuotaOf(stack string) *Quota {
	for i := range s.Quotas {
		if s.Quotas[i].Stack == stack {
			return &s.Quotas[i]
		}
	}
	return nil
}

// DefaultPool returns the pool that every tenant may use: the one named "default", or else the first shared one, or
// else the first. It is "" if there is none.
func (s *Spec) DefaultPool() Address {
	if len(s.Pools) == 0 {
		return ""
	}
	at := slices.IndexFunc(s.Pools, func(p Pool) bool { return p.Name == "default" })
	if at < 0 {
		at = max(0, slices.IndexFunc(s.Pools, func(p Pool) bool { return p.Shared }))
	}
	return s.Pools[at].Address
}
