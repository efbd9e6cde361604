package apply

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

// warnOfUnattendedReplicas says that nothing keeps the replicas of a plan up to date once this command has ended.
func (a *applier) warnOfUnattendedReplicas(plan *wire.Plan) {
	places := func(ch wire.Change) bool { return ch.Action == string(planner.ActPlaceReplica) }
	if s := a.p.Session; !s.Remote && s.Peer.Command != "watch" && slices.ContainsFunc(plan.Changes, places) {
		a.c.Warnf("replicas follow their disks only while a server or `novaplan watch` runs")
	}
}
