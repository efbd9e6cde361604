package survey

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Locate sets the Domain of an instance, or plans to restore a missing one. It returns false if nothing more may be
// decided about the instance: it is on another host, runs twice, is busy, or its whereabouts are unknown.
func (l *Locator) Locate(inst *fleet.Instance) bool {
	if !l.Find(inst) {
		return false
	}
	if loss := FindLoss(l.given, inst.Have, inst.Domain); inst.Domain == nil || len(loss.Disks) > 0 {
		if admitted := l.admitDamaged(inst, loss); !admitted || inst.Domain == nil {
			return admitted
		}
	} else if l.refuseLostPool(inst, l.given.AskFor(inst.Address()), loss) {
		return false
	}
	if inst.Domain.Migrating || inst.Domain.Power == observed.PowerIncoming {
		l.draft.WarnUnreached(plan.Message{Code: plan.CodeMigrating, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is being migrated by somebody else; it is left alone until that ends",
				inst.Address())})
		return false
	}
	return !l.refuseHeld(inst)
}

// Find sets the Domain of an instance if it was observed on the recorded host. It returns false if domains on other
// hosts, or a higher generation, make the record doubtful.
func (l *Locator) Find(inst *fleet.Instance) (certain bool) {
	var here *hostedDomain
	var others []hostedDomain
	all := l.domainsOf(inst.Have, inst.Row)
	for i, s := range all {
		if s.domain.Generation > inst.Have.Generation && !l.isMigrationLeftover(inst, s) && !mutant.IgnoreHigher {
			l.freeze(inst, plan.CodeBehind,
				fmt.Sprintf("%s has generation %d of it, the record has %d: the record is behind",
					s.host.Name(), s.domain.Generation, inst.Have.Generation))
			return false
		}
		if s.host == inst.Host {
			here = &all[i]
		} else {
			others = append(others, s)
		}
	}
	if here != nil {
		inst.Domain = here.domain
	}
	for _, s := range others {
		if !l.checkOtherCopy(inst, s, here) {
			return false
		}
	}
	return true
}

// refuseAskOfMissing refuses a one-off command for an instance whose domain is missing. Such a command does not restore
// the domain.
func (l *Locator) refuseAskOfMissing(inst *fleet.Instance, ask *plan.Ask) {
	// Undeleting a whole block skips the elements that exist.
	if ask.Instance == inst.Address() || ask.Action != plan.AskUndelete {
		l.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't %s: it is missing on %s", inst.Address(), ask.Action, inst.Host.Name()),
			Detail:  []string{advise.Command("apply -target %s", inst.Address()) + " defines it again."}})
	}
}

// refuseHeld reports a domain whose libvirt lock is held, so that nothing can be done to it. That is an error if its
// power state has to change, and a warning otherwise.
func (l *Locator) refuseHeld(inst *fleet.Instance) bool {
	if !inst.Domain.Held {
		return false
	}
	name := inst.Domain.Name
	report := l.draft.Fail
	holder := "something"
	if inst.Domain.PauseReason == "starting_up" { // A start that libvirt has forgotten looks the same.
		holder = "a start, which can take minutes for a large guest,"
	}
	if inst.Domain.Power == fleet.PowerFor(inst.Want.State) {
		report = l.draft.WarnUnreached
	}
	report(plan.Message{Code: plan.CodeHeld, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("libvirt on %s doesn't let anything be done to %s: "+
			"%s has the lock of its domain %s", inst.Host.Name(), inst.Address(), holder, name),
		Detail: []string{
			"It is left alone. If this lasts, look there for a QEMU process that hangs (`pgrep -af guest=" + name +
				"`). When there",
			"is none, the daemon was killed while it started it: `rm /run/libvirt/qemu/" + name +
				".xml`, then restart libvirtd or virtqemud.",
		}})
	return true
}

// isMigrationLeftover reports whether s is a definition that reached the destination of an abandoned migration late. It
// raises no doubt if it is off and the guest is on its recorded host.
func (l *Locator) isMigrationLeftover(inst *fleet.Instance, s hostedDomain) bool {
	if s.domain.Power != observed.PowerOff ||
		!fleet.LeftByAbandonedMigration(l.given.State, inst.Have, s.host.Address(), s.domain.Generation) {
		return false
	}
	for _, other := range l.domainsOf(inst.Have, inst.Row) {
		if other.host == inst.Host {
			return other.domain.Generation <= inst.Have.Generation
		}
	}
	return false
}

const sweptByServer = "A server does that in its housekeeping instead, about every ten minutes."

// checkOtherCopy reports whether a domain on another host is harmless. Only an old definition that is not running is.
func (l *Locator) checkOtherCopy(inst *fleet.Instance, s hostedDomain, here *hostedDomain) bool {
	switch {
	case s.isActive() && here != nil && here.isActive():
		if here.domain.Migrating || s.domain.Power == observed.PowerIncoming {
			l.draft.WarnUnreached(plan.Message{Code: plan.CodeMigrating, Address: inst.Address(), Source: inst.Source(),
				Summary: fmt.Sprintf("%s is being migrated to %s by somebody else; it is left alone until that ends",
					inst.Address(), s.host.Name())})
			return false
		}
		l.freeze(inst, plan.CodeTwice, fmt.Sprintf("it runs on %s and on %s at once", inst.Host.Name(), s.host.Name()))
		return false
	case s.isActive(), here == nil && s.domain.Generation >= inst.Have.Generation:
		l.freeze(inst, plan.CodeElsewhere,
			fmt.Sprintf("it is on %s, and recorded on %s", s.host.Name(), inst.Host.Name()))
		return false
	}
	advice := []string{"It is not started by anybody, and removed after the next apply.", sweptByServer}
	if s.domain.Cluster == "" {
		advice = []string{"It has no stamp, so it is left alone. Remove it there with `virsh undefine --keep-nvram`."}
	} else if inst.Have.Found != nil {
		advice[0] = "It is removed after the next apply. Until then, libvirt starts it with its host " +
			"if it has autostart."
	}
	l.draft.Warn(plan.Message{Code: plan.CodeStaleCopy, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("an old definition of %s is left on %s (domain %s, off)",
			inst.Address(), s.host.Name(), s.domain.Name),
		Detail: advice})
	return true
}

func (l *Locator) freeze(inst *fleet.Instance, code, reason string) {
	l.draft.Freeze = append(l.draft.Freeze, state.Freeze{Instance: inst.Have.Address, Why: reason})
	l.draft.Fail(plan.Message{Code: code, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is frozen: %s", inst.Address(), reason),
		Detail: []string{
			"Nothing is done to it, so that it never runs twice. " + advise.Resolve(inst.Address()) + ".",
			"If the whole record is out of date, run `novaplan takeover` instead.",
		}})
}

// isNowhereElse reports whether a missing domain may be defined again, and warns if not. It may not if the
// guest might be on an unobserved host: on the same shared disks, after an abandoned migration, or because the record is
// outdated. Nor may a former life return next to its successor.
func (l *Locator) isNowhereElse(inst *fleet.Instance) bool {
	if inst.Have.Phase == state.Building {
		return false
	}
	if s, ok := l.unrecorded[inst.Address()]; ok {
		l.draft.WarnUnreached(plan.Message{Code: plan.CodeMissing, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is missing on %s, and %s on %s is stamped as it",
				inst.Address(), inst.Host.Name(), s.domain.Name, s.host.Name()),
			Detail: []string{"The record is older than the hosts: `novaplan takeover` records what is there."}})
		return false
	}
	unseen := fleet.UnobservedHosts(l.given, l.hosts, inst)
	if !inst.Have.Pool.Shared && !l.hosts.Outdated {
		abandoned := fleet.AbandonedDestinations(l.given.State, inst.Have)
		unseen = slices.DeleteFunc(unseen, func(name string) bool {
			return !slices.ContainsFunc(abandoned, func(a spec.Address) bool { return l.given.HostName(a) == name })
		})
	}
	if len(unseen) > 0 {
		m := plan.Message{Code: plan.CodeMissing, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is missing on %s, and may be on %s",
				inst.Address(), inst.Host.Name(), phrase.List(unseen, 4)),
			Detail: []string{
				"It is defined again when these hosts can be looked at: its disks are on shared storage, " +
					"the record is older than they are,",
				"or a migration there was given up and may have taken effect after all.",
			}}
		if !l.hosts.HasAnySpoken(unseen) {
			m.Detail = append(m.Detail,
				"If "+unseen[0]+" is off for good, run "+advise.Command("takeover -host-gone %s", unseen[0])+".")
		}
		l.draft.WarnUnreached(m)
		return false
	}
	return true
}

// restoreMissing plans to define a missing domain again from its disks, or returns nil.
func (l *Locator) restoreMissing(inst *fleet.Instance) *draft.Job {
	if !l.isNowhereElse(inst) {
		return nil
	}
	if l.given.LeavesAt(inst.Address(), plan.ReasonFoundMissing) {
		if !l.given.Options.Unasked && l.given.Chooses(inst.Address()) {
			l.draft.WarnUnreached(plan.Message{Code: plan.CodeStaysOff, Address: inst.Address(), Source: inst.Source(),
				Summary: fmt.Sprintf("%s is missing on %s, and the cluster's drift policy ignores that",
					inst.Address(), inst.Host.Name())})
		}
		return nil
	}
	if !l.CheckNameFree(inst.Address(), inst.Source(), inst.Have.Domain, inst.Host) {
		return nil
	}
	return l.draft.Act(inst, state.RecreateDomain, plan.ActRecreateDomain,
		state.Reason{Code: plan.ReasonFoundMissing, Message: "the domain is missing on " + inst.Host.Name()})
}
