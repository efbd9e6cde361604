package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fitness"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
)

// MemberNames implements doctor.Members.
func (s *server) MemberNames(ctx context.Context) (names []string) {
	members, _ := s.node.Members(ctx) // It fails only in a server that is ending.
	for _, m := range members {
		names = append(names, m.ID)
	}
	return names
}

// AskMember implements doctor.Members.
func (s *server) AskMember(ctx context.Context, name string, question []byte) ([]byte, error) {
	if name == s.conf.Name {
		return s.answerMember(ctx, question), nil
	}
	return s.node.AskMember(ctx, name, question)
}

// checkServers returns what needs attention about the servers themselves, as checks of doctor.
func (s *server) checkServers(ctx context.Context) (checks []planner.Check) {
	known, _ := s.node.Members(ctx) // It fails only in a server that is ending.
	examined := []string{fitness.TopicHosts, topicFolders, topicFencing, topicImages}
	in := attention.Input{State: s.node.State(), Now: time.Now(), Members: s.convertMembers(known)}
	for _, item := range attention.Find(in).Items {
		switch {
		case !item.Kind.IsAboutServers(), item.Kind == attention.MemberUnfit && slices.Contains(examined, item.Detail):
		case item.Severity != wire.SeverityInfo, item.Kind == attention.MemberOutdated:
			checks = append(checks, planner.Check{
				Host: "controller", Name: item.Subject, Status: planner.CheckWarning,
				Detail: item.Problem, Fix: item.Remedy,
			})
		}
	}
	return append(checks, s.checkReceivers()...)
}

// scrapedWithin is how recent a request for the metrics must be to show that alerts come from there.
const scrapedWithin = 15 * time.Minute

// checkReceivers warns of critical trouble of which nobody would hear.
func (s *server) checkReceivers() []planner.Check {
	receivers := s.fleet.inForce().Receivers
	check := planner.Check{Host: "controller", Name: "notifications", Status: planner.CheckWarning}
	switch untold := notify.FindUntold(receivers); {
	case len(untold) == 0, len(receivers) == 0 && time.Since(time.Unix(s.lastScrape.Load(), 0)) < scrapedWithin:
		return nil
	case len(receivers) == 0:
		check.Detail = "there is no notify block and nothing reads the metrics, so nobody is told of trouble"
		check.Fix = "add a notify block to server.hcl, and reload; docs/servers/monitoring.md has examples"
	default:
		check.Detail = "no notify block takes critical notices of these kinds: " + phrase.List(untold, len(untold))
		check.Fix = `write severity = "critical" in a block instead of kinds and except, and reload`
	}
	return []planner.Check{check}
}
