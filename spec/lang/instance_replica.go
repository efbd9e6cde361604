package lang

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

var replicaTable = newBodyTable("replica block",
	durationField("interval", func(r *spec.Replica) *time.Duration { return &r.Interval }).
		withDefaultDoc(`"5m"`).withDoc("how often the changes of the disks are sent"),
	durationField("max_age", func(r *spec.Replica) *time.Duration { return &r.MaxAge }).
		withDoc("the guest isn't started unasked on a replica that lacks more than this"),
)

var replicaBlock = nestBlock(blockInfo{name: "replica", max: 1, doc: "keeps a copy of the local disks on another host"},
	replicaTable, func() spec.Replica { return spec.Replica{Interval: spec.DefaultReplicaInterval} },
	func(i *spec.Instance) { i.Replica = nil },
	func(_ *arg, i *spec.Instance, _ string, r spec.Replica) { i.Replica = &r })
