package survey

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Locator finds the domains of instances, and reports those that are missing, duplicated or on the wrong host.
type Locator struct {
	given *input.Given
	hosts *fleet.Hosts
	draft *draft.Draft

	rows       []row                             // the recorded instances, in order
	byUUID     map[string]*row                   // the last of them with each UUID
	unrecorded map[spec.Address]hostedDomain     // stamped domains that the record lacks, by the address in the stamp
	endedLives map[string]bool                   // UUIDs of terminated instances; built on first use
	names      map[*fleet.Host]map[string]string // UUIDs by host and domain name; built per host on first use
}

// Domains indexes the domains on all reachable hosts, and reports those with our stamp that the record lacks. The
// draft must already hold the approved operations, which account for domains that are being created or removed.
func Domains(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) *Locator {
	l := &Locator{
		given: given, hosts: hosts, draft: out,
		rows:       make([]row, 0, given.State.Instances.Len()),
		byUUID:     make(map[string]*row, given.State.Instances.Len()),
		unrecorded: map[spec.Address]hostedDomain{},
	}
	l.indexDomains()
	return l
}

// hostedDomain is a domain and the host on which it was observed.
type hostedDomain struct {
	host   *fleet.Host
	domain *observed.Domain
}

func (s hostedDomain) isActive() bool { return s.domain.Power.Active() }

// row holds the domains that have the UUID of a recorded instance.
type row struct {
	instance *state.Instance
	domains  []hostedDomain
	room     [1]hostedDomain // Nearly every instance has exactly one domain.
}

// domainsOf returns the domains that have an instance's UUID. A guess at its position in the record saves the lookup.
func (l *Locator) domainsOf(in *state.Instance, guess int) []hostedDomain {
	if guess < len(l.rows) && l.rows[guess].instance == in && len(l.rows[guess].domains) > 0 {
		return l.rows[guess].domains
	}
	if r := l.byUUID[in.UUID]; r != nil {
		return r.domains
	}
	return nil
}

func (l *Locator) indexDomains() {
	for _, in := range l.given.State.Instances.All() {
		l.rows = append(l.rows, row{instance: in})
	}
	for i := range l.rows {
		r := &l.rows[i]
		r.domains, l.byUUID[r.instance.UUID] = r.room[:0], r
	}
	for _, h := range l.hosts.All {
		if !h.Reachable {
			continue
		}
		for i := range h.Observed.Domains {
			l.indexDomain(hostedDomain{h, &h.Observed.Domains[i]})
		}
	}
}

func (l *Locator) indexDomain(s hostedDomain) {
	d := s.domain
	switch recorded := l.byUUID[d.UUID]; {
	case recorded != nil && (d.Cluster == "" || d.Cluster == l.given.State.ClusterID):
		recorded.domains = append(recorded.domains, s)
	case d.Cluster == l.given.State.ClusterID && d.Cluster != "":
		l.reportUnrecorded(s)
	case d.Cluster != "":
		l.unrecorded[d.Address] = s
	}
}

// hasEnded reports whether the record has seen the instance with this UUID end.
func (l *Locator) hasEnded(uuid string) bool {
	if l.endedLives == nil {
		l.endedLives = l.given.State.EndedLives()
	}
	return l.endedLives[uuid]
}

// reportUnrecorded reports a domain that has our stamp but is not in the record, unless an operation is creating or
// removing it.
func (l *Locator) reportUnrecorded(s hostedDomain) {
	d := s.domain
	if len(l.draft.JobsOf(d.Address)) > 0 {
		return
	}
	isOld := l.hasEnded(d.UUID) || l.given.State.IsLeftOfForgotten(d.UUID, s.host.Address(), d.Disks)
	if (d.Power == observed.PowerOff || d.Power == observed.PowerSaved) && isOld {
		l.draft.Warn(plan.Message{Code: plan.CodeStaleCopy, Address: d.Address,
			Summary: fmt.Sprintf("a definition of a former %s is left on %s (domain %s, off)",
				d.Address, s.host.Name(), d.Name),
			Detail: []string{"It came there late and is removed after the next apply.", sweptByServer}})
		return
	}
	l.unrecorded[d.Address] = s
	l.draft.Fail(plan.Message{Code: plan.CodeUnknownDomain, Address: d.Address,
		Summary: fmt.Sprintf("domain %s on %s is stamped as %s of this cluster, but the record doesn't know it",
			d.Name, s.host.Name(), d.Address),
		Detail: []string{
			"The record is older than the hosts, or was lost. `novaplan takeover` rebuilds it from the stamps.",
		}})
}

// IsRunning reports whether an instance was observed running on its recorded host.
func (l *Locator) IsRunning(in *state.Instance) bool {
	return slices.ContainsFunc(l.domainsOf(in, 0), func(s hostedDomain) bool {
		return s.host.Address() == in.Host && s.domain.Power == observed.PowerRunning
	})
}

// RefuseStampedDuplicate refuses to create an instance if an unrecorded domain is already stamped with its address.
func (l *Locator) RefuseStampedDuplicate(in *spec.Instance) bool {
	s, ok := l.unrecorded[in.Address]
	if !ok {
		return false
	}
	if s.domain.Cluster != l.given.State.ClusterID {
		l.draft.Fail(plan.Message{Code: plan.CodeOtherCluster, Address: in.Address, Source: in.Source,
			Cluster: s.domain.Cluster,
			Summary: fmt.Sprintf("%s exists: domain %s on %s belongs to cluster %s",
				in.Address, s.domain.Name, s.host.Name(), s.domain.Cluster),
			Detail: []string{
				"It is not created a second time. If this folder is a fresh copy, use the controller that owns it",
				"(NOVAPLAN_ADDR), or take it over: `novaplan takeover`.",
			}})
	}
	return true
}

// CheckNameFree reports whether a host has no domain of that name, and adds an error if it has one.
func (l *Locator) CheckNameFree(address spec.Address, source spec.Source, domain string, h *fleet.Host) bool {
	if l.names == nil {
		l.names = map[*fleet.Host]map[string]string{}
	}
	names, ok := l.names[h]
	if !ok {
		names = make(map[string]string, len(h.Observed.Domains))
		for i := range h.Observed.Domains {
			names[h.Observed.Domains[i].Name] = h.Observed.Domains[i].UUID
		}
		l.names[h] = names
	}
	uuid, taken := names[domain]
	if !taken {
		return true
	}
	l.draft.Fail(plan.Message{Code: plan.CodeNameTaken, Address: address, Source: source,
		Summary: fmt.Sprintf("%s can't be defined: %s has a domain named %s that isn't ours (UUID %s)",
			address, h.Name(), domain, uuid),
		Detail: []string{"It is not touched. Rename or undefine it there, then plan again."}})
	return false
}
