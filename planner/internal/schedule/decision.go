package schedule

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// maxDecisionWork limits the decisions that one plan records, times the number of hosts. Each evaluates every host,
// which picking a host avoids.
const maxDecisionWork = 250_000

// NoteDecision notes, if the options ask for that, how the hosts compare when one is chosen for a request. It also
// keeps the request for WarnSoftGroups.
func (pk *Picker) NoteDecision(q *placement.Request, at int) {
	if g := q.Group; g != nil && (g.Policy == spec.SoftAffinity || g.Policy == spec.SoftAntiAffinity) {
		pk.softMembers[q.Instance] = q
	}
	if !pk.given.Options.Decisions || at < 0 {
		return
	}
	delete(pk.decisions, q.Instance)
	pk.decisionWork += len(pk.future.Hosts)
	if pk.decisionWork <= maxDecisionWork {
		pk.decisions[q.Instance] = pk.given.Scheduler.Decision(pk.future, q, at)
	}
}

// Decision returns the last decision that was noted for an instance, or nil.
func (pk *Picker) Decision(a spec.Address) *state.Decision { return pk.decisions[a] }

// AttachDecisions gives the jobs that bring an instance to a host the decision for that host.
func (pk *Picker) AttachDecisions(jobs []*draft.Job) {
	for _, j := range jobs {
		if d := pk.decisions[j.Op.Instance]; d != nil && j.To >= 0 && d.Host == pk.future.Hosts[j.To].Name {
			j.Op.Decision = d
		}
	}
}

// ExplainChoice explains host by host the choice of a host, if the options ask for that, and otherwise returns nil.
func (pk *Picker) ExplainChoice(q *placement.Request, at int) *placement.Placement {
	if !pk.given.Explains(q.Instance) {
		return nil
	}
	p := pk.given.Scheduler.Explain(pk.future, q)
	p.Host, p.Nearest = pk.future.Hosts[at].Address, nil // A search may choose another than the heaviest.
	for _, h := range p.Ranked {
		if h.Host == p.Host {
			p.Weight = h.Weight
		}
	}
	return p
}
