package scope

import (
	"cmp"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/spec"
)

// Status removes what is outside the scope from a status that was built from Narrow.
func (s Scope) Status(st state.State, status *wire.Status) {
	if !s.Selected {
		return
	}
	head, _ := st.RevisionByNumber(st.Head(s.Tenant))
	status.Owner = convert.OwnerOf(head)
	status.Instances = own(s, status.Instances, func(in *wire.Instance) string { return in.Address })
	status.Trash = own(s, status.Trash, func(t *wire.Trash) string { return t.Instance })
	status.Snapshots = own(s, status.Snapshots, func(d *wire.DiskSnapshot) string { return d.Address })
	status.Backups = own(s, status.Backups, func(b *wire.Backup) string { return b.Instance })
	status.BackupProblems = own(s, status.BackupProblems, func(p *wire.BackupProblem) string { return p.Instance })
	status.NextBackups = own(s, status.NextBackups, func(n *wire.NextBackup) string { return n.Of })
	status.RestoreProblems = own(s, status.RestoreProblems, func(p *wire.BackupProblem) string { return p.Instance })
	status.Volumes = own(s, status.Volumes, func(v *wire.Volume) string { return v.Address })
	if k := status.Keeping; k != nil {
		k.Drift = slices.DeleteFunc(k.Drift, func(d wire.Drift) bool {
			a := spec.Address(d.Address)
			return !s.Owns(a) && (s.Confined || !isHost(a))
		})
	}
	if s.Confined {
		s.confineStatus(s.Redactor(st), status)
	}
}

// confineStatus copies an allowlist of fields, so that a new field is hidden by default.
func (s Scope) confineStatus(redact func(string) string, status *wire.Status) {
	all := *status
	*status = wire.Status{
		FormatVersion: all.FormatVersion, Fleet: all.Fleet, Cluster: all.Cluster, Mode: all.Mode,
		Revision: all.Revision, AppliedAt: all.AppliedAt, AppliedBy: all.AppliedBy, Owner: all.Owner,
		Hosts: all.Hosts, Instances: all.Instances, Pending: all.Pending, Waiting: all.Waiting, Trash: all.Trash,
		Snapshots: all.Snapshots, Backups: all.Backups, BackupProblems: all.BackupProblems, Volumes: all.Volumes,
		NextBackups: all.NextBackups, Omitted: all.Omitted,
	}
	for i := range status.Backups {
		b := &status.Backups[i]
		b.Where, b.Flaw = redact(b.Where), redact(b.Flaw)
	}
	for _, p := range all.RestoreProblems {
		status.RestoreProblems = append(status.RestoreProblems, wire.BackupProblem{Instance: p.Instance, Why: redact(p.Why)})
	}
	for i := range status.BackupProblems {
		status.BackupProblems[i].Why = redact(status.BackupProblems[i].Why)
	}
	if a := all.Activity; a != nil && a.Operations > 0 {
		status.Activity = &wire.Activity{Command: a.Command, Operations: a.Operations}
	}
	if k := all.Keeping; k != nil {
		status.Keeping = &wire.DriftStatus{At: k.At, Drift: k.Drift}
		for i := range k.Drift {
			k.Drift[i].Message = redact(k.Drift[i].Message)
		}
	}
	for i := range status.Hosts {
		status.Hosts[i] = s.Host(status.Hosts[i])
	}
	for i := range status.Instances {
		status.Instances[i].Note = redact(status.Instances[i].Note)
		if r := status.Instances[i].Replica; r != nil {
			r.Error, r.Waits = redact(r.Error), redact(r.Waits)
		}
	}
	for i := range status.Pending {
		p := &status.Pending[i]
		p.Error, p.Reason.Message = redact(p.Error), redact(p.Reason.Message)
	}
}

func own[T any](s Scope, rows []T, address func(*T) string) []T {
	n := 0
	for i := range rows {
		if s.Owns(spec.Address(address(&rows[i]))) {
			rows[n] = rows[i]
			n++
		}
	}
	return append(rows[:0:0], rows[:n]...) // A copy doesn't keep the whole fleet in memory.
}

// Host returns a host without the fields that the caller may not see.
func (s Scope) Host(h wire.Host) wire.Host {
	if !s.Confined {
		return h
	}
	return wire.Host{Address: h.Address, Name: h.Name, Zone: h.Zone, Mode: h.Mode, Wanted: h.Mode, State: "unknown"}
}

// HostStack returns the name of the host stack if the fleet has tenants or the caller is one, and otherwise "".
func (s Scope) HostStack(st state.State) string {
	if !s.Confined && len(st.Tenants()) == 0 {
		return ""
	}
	return cmp.Or(st.Whole().Stack, spec.DefaultStack)
}

// Stacks lists the stacks that the caller may know of: the host stack, then the tenants by name.
func (s Scope) Stacks(st state.State) wire.Stacks {
	whole, heads, usage := st.Whole(), st.Heads(), st.QuotaUsage(nil)
	tenants := slices.Concat([]string{""}, slices.Collect(maps.Keys(heads)), slices.Collect(maps.Keys(usage)))
	for _, q := range st.Quotas() {
		if q.Stack != whole.Stack {
			tenants = append(tenants, q.Stack)
		}
	}
	if s.Confined {
		tenants = []string{s.Tenant}
	}
	slices.Sort(tenants)
	var out wire.Stacks
	for _, tenant := range slices.Compact(tenants) {
		one := wire.Stack{
			Name: cmp.Or(tenant, whole.Stack, spec.DefaultStack), Tenant: tenant != "", Revision: heads[tenant],
		}
		head, _ := st.RevisionByNumber(heads[tenant])
		one.Owner = convert.OwnerOf(head)
		quota := cmp.Or(st.QuotaOf(one.Name), &spec.Quota{})
		if !s.Confined && whole.QuotaOf(one.Name) == nil {
			one.QuotaSet = convert.FromOverride(st.ClientQuota(one.Name))
		}
		for _, r := range spec.Resources {
			use := wire.StackUse{Resource: string(r), Used: usage[tenant][r]}
			if r == spec.QuotaSpecSize {
				use.Used = st.SpecSize(heads[tenant])
			}
			if limit, ok := quota.Limits[r]; ok {
				use.Limit = &limit
			}
			one.Usage = append(one.Usage, use)
		}
		out.Stacks = append(out.Stacks, one)
	}
	return out
}
