package lang

import (
	"cmp"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// minReplicaInterval leaves a round the time to end.
const minReplicaInterval = 10 * time.Second

var replicaTable = newBodyTable("replica block",
	durationField("interval", func(r *spec.Replica) *time.Duration { return &r.Interval }).
		withDefaultDoc(`"5m"`).withDoc("how often the changes of the disks are sent; at least 10s").
		withCheck(func(a *arg, r *spec.Replica) {
			if r.Interval < minReplicaInterval {
				a.invalid("The least interval is \"10s\", and \"5m\" a usual one.")
			}
		}),
	durationField("max_age", func(r *spec.Replica) *time.Duration { return &r.MaxAge }).withDefaultDoc("no limit").
		withDoc("the guest isn't started unasked on a replica that lacks more than this; at least `interval`").
		withCheck(func(a *arg, r *spec.Replica) {
			if r.MaxAge <= 0 {
				a.invalid("Every replica lacks something. Leave max_age out for no limit.")
			}
		}),
	durationField("compare_interval", func(r *spec.Replica) *time.Duration { return &r.CompareInterval }).
		withDefaultDoc(`"30d"`).withDoc("how often all of the replica is compared with the disks; at least `interval`").
		withCheck(func(a *arg, r *spec.Replica) {
			if r.CompareInterval <= 0 {
				a.invalid("Write how often the replica is compared, such as \"7d\".")
			}
		}),
	boolField("quiesce", func(r *spec.Replica) *bool { return &r.Quiesce }).withDefaultDoc("false").
		withDoc("the guest's agent quiesces its file systems for the instant of each round"),
)

var replicaBlock = nestBlock(blockInfo{name: "replica", max: 1, doc: "keeps a copy of the local disks on another host"},
	replicaTable, func() spec.Replica { return spec.Replica{Interval: spec.DefaultReplicaInterval} },
	func(i *spec.Instance) { i.Replica = nil },
	func(a *arg, i *spec.Instance, _ string, r spec.Replica) {
		i.Replica = &r
		if r.MaxAge > 0 && r.MaxAge < r.Interval {
			a.invalid("max_age is below the interval, so the replica would often be too old. Raise max_age, or " +
				"write a shorter interval.")
		}
		if r.CompareInterval > 0 && r.CompareInterval < r.Interval {
			a.invalid("compare_interval is below the interval, but only a round can compare. Raise " +
				"compare_interval, or write a shorter interval.")
		}
	})

// checkReplicas refuses the replica blocks of instances whose disks are known not to be files in local directories.
// The plan refuses what only the hosts can show.
func (ev *evaluator) checkReplicas(s *spec.Spec) {
	var index *spec.Index
	for n := range s.Instances {
		in := &s.Instances[n]
		if in.Replica == nil {
			continue
		}
		if index == nil {
			index = spec.NewIndex(s)
		}
		if field, why := whyNoReplica(s, index, in); why != "" {
			ev.errorOnce(ev.attrRange(in.Address, field), "No replica is possible",
				fmt.Sprintf("%s: %s, or remove the replica block.", in.Address.Block(), why))
		}
	}
}

// whyNoReplica returns the attribute that rules a replica out, and a text that ends with the way out.
func whyNoReplica(s *spec.Spec, index *spec.Index, in *spec.Instance) (field, why string) {
	var only spec.Address // the pool of the blocks that name none
	if len(s.Pools) == 1 {
		only = s.Pools[0].Address
	}
	const advice = ". A replica needs all disks in local directories. Choose such a pool"
	if len(in.Devices) > 0 {
		return "", "it stays on the host that has " + in.Devices[0].String() + ". Give it a backup block"
	}
	if in.PatchesDisks() {
		return "", "its xml_patch adds a disk, which novaplan doesn't copy. Make that a volume"
	}
	if what := describeNonLocal(index.Pools[cmp.Or(in.Pool, only)]); what != "" &&
		(in.Pool != "" || in.Adopt == nil && in.BootVolume() == "") {
		return "pool", "its disks are in " + what + advice
	}
	for _, a := range in.Attach {
		if v := index.Volumes[a.Volume]; v != nil {
			if what := describeNonLocal(index.Pools[cmp.Or(v.Pool, only)]); what != "" {
				return "", fmt.Sprintf("%s is in %s%s", a.Volume.Local(), what, advice)
			}
		}
	}
	return "", ""
}

// describeNonLocal describes a pool that is no local directory, and returns "" for any other. p may be nil.
func describeNonLocal(p *spec.Pool) string {
	switch {
	case p == nil:
	case p.Shared:
		return fmt.Sprintf("%s, which is shared and outlives a host", p.Address)
	case !p.Traits().Files:
		return fmt.Sprintf("%s, which is of type %q", p.Address, p.Type)
	}
	return ""
}
