package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fitness"
	"github.com/novaplan/novaplan/internal/attention"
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

// checkServers returns what needs attention about the number and the fitness of the servers, as checks of doctor.
func (s *server) checkServers(ctx context.Context) (checks []planner.Check) {
	known, _ := s.node.Members(ctx) // It fails only in a server that is ending.
	examined := []string{fitness.TopicHosts, topicFolders, topicFencing, topicImages}
	in := attention.Input{State: s.node.State(), Now: time.Now(), Members: s.convertMembers(known)}
	for _, item := range attention.Find(in).Items {
		isUnfit := item.Kind == attention.MemberUnfit && !slices.Contains(examined, item.Detail)
		if isUnfit || item.Kind == attention.TooFewServers {
			checks = append(checks, planner.Check{
				Host: "controller", Name: item.Subject, Status: planner.CheckWarning,
				Detail: item.Problem, Fix: item.Remedy,
			})
		}
	}
	return checks
}
