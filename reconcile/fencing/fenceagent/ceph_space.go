package fenceagent

import (
	"context"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// cephQuota is the answer to `ceph osd pool get-quota`. A limit of zero is none.
type cephQuota struct {
	MaxBytes   int64 `json:"quota_max_bytes"`
	Bytes      int64 `json:"current_num_bytes"`
	MaxObjects int64 `json:"quota_max_objects"`
	Objects    int64 `json:"current_num_objects"`
}

// objectMiB is the default size of the objects of an RBD image.
const objectMiB = 4

// MeasurePool returns what can be written to the pool with a path until its fullest OSD is full, or its quota is
// reached. libvirt knows neither.
func (Ceph) MeasurePool(ctx context.Context, login hypervisor.CephLogin, pool string) (observed.Space, error) {
	var df struct {
		Pools []struct {
			Name  string
			Stats struct {
				Stored     int64
				Available  int64 `json:"max_avail"`
				MaxBytes   int64 `json:"quota_bytes"`
				MaxObjects int64 `json:"quota_objects"`
			}
		}
	}
	err := runCeph(ctx, login, &df, "ceph", "df", "detail", "--format=json")
	if err != nil {
		return observed.Space{}, err
	}
	for _, p := range df.Pools {
		if s := p.Stats; p.Name == strings.TrimPrefix(pool, spec.RBDPrefix) && s.Stored+s.Available > 0 {
			var quota cephQuota
			if s.MaxBytes > 0 || s.MaxObjects > 0 { // A quota also counts the holes in objects, and df doesn't.
				err = runCeph(ctx, login, &quota, "ceph", "osd", "pool", "get-quota", p.Name, "--format=json")
			}
			return quota.limit(observed.Space{SizeMiB: (s.Stored + s.Available) >> 20, FreeMiB: s.Available >> 20}), err
		}
	}
	return observed.Space{}, fmt.Errorf("%w: ceph df has no figures of %s", hypervisor.ErrNotFound, pool)
}

// limit returns the space under whichever limit is reached first.
func (q cephQuota) limit(s observed.Space) observed.Space {
	if free := max(0, q.MaxBytes-q.Bytes) >> 20; q.MaxBytes > 0 && free < s.FreeMiB {
		s = observed.Space{SizeMiB: max(1, q.MaxBytes>>20), FreeMiB: free, Quota: "max_bytes"}
	}
	if free := max(0, q.MaxObjects-q.Objects); q.MaxObjects > 0 && free < s.FreeMiB/objectMiB {
		s = observed.Space{SizeMiB: q.MaxObjects * objectMiB, FreeMiB: free * objectMiB, Quota: "max_objects"}
	}
	return s
}
