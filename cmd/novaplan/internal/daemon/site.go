package daemon

import (
	"context"
	"encoding/json"
	"net"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/machine"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

const (
	// machineQuestion asks a member for its machine.Machine. An older one answers with none of those fields.
	machineQuestion = `"machine"`
	machineWait     = 2 * time.Second
	// electionTime is longer than an ordinary change of leader takes.
	electionTime = 45 * time.Second
)

// answerMember answers a question of another member.
func (s *server) answerMember(ctx context.Context, question []byte) []byte {
	if answer, ok := s.answerPublish(ctx, question); ok {
		return answer
	}
	if string(question) == tasksQuestion {
		return s.encodeTasks()
	}
	if string(question) != machineQuestion {
		return s.controllers.answerMember(ctx, question)
	}
	answer, _ := json.Marshal(machine.Describe(s.conf.RunsOn)) // It has only strings.
	return answer
}

// Servers implements reconcile.Cluster. A member that doesn't answer now counts as unhealthy.
func (s *server) Servers(ctx context.Context) (all plan.Servers) {
	ctx, cancel := context.WithTimeout(ctx, machineWait)
	defer cancel()
	members, _ := s.node.Members(ctx) // It fails only if the node is down, and then so does every decision.
	answers := s.node.AskMembers(ctx, []byte(machineQuestion))
	for _, member := range members {
		if !member.Voter {
			continue
		}
		answer, isOther := answers[member.ID]
		if !isOther {
			answer = s.answerMember(ctx, []byte(machineQuestion))
		}
		var m machine.Machine
		found := plan.Server{
			Name: member.ID, Leads: member.Leader, Healthy: json.Unmarshal(answer, &m) == nil && member.Healthy,
		}
		address, _, err := net.SplitHostPort(member.Address)
		if err == nil {
			m.Addresses = append(m.Addresses, address)
		}
		found.Host, found.Guest, err = m.Locate(s.node.State())
		if err != nil {
			found.Problem = err.Error()
		}
		all = append(all, found)
	}
	return all
}

// TransferLeadership implements reconcile.Cluster.
func (s *server) TransferLeadership(ctx context.Context, name string) error {
	return s.node.TransferLeadership(ctx, name)
}

// noteOtherLeader notes the time if this member hears another one lead.
func (s *server) noteOtherLeader(context.Context) error {
	if id, _ := s.node.Leader(); id != "" && id != s.conf.Name {
		s.noteLeader()
	}
	return nil
}

func (s *server) noteLeader() { s.lastLed.Store(new(time.Now())) }

// WasLeaderless implements reconcile.Cluster.
func (s *server) WasLeaderless() bool {
	last := s.lastLed.Load()
	return last == nil || time.Since(*last) > electionTime
}

// Servers returns the voters and where they run.
func (b *apiBackend) Servers(ctx context.Context) plan.Servers {
	if active, _ := b.controllers.peek(); active != nil {
		return active.Servers(ctx)
	}
	return nil
}

// ShutDownSite shuts all guests down.
func (b *apiBackend) ShutDownSite(ctx context.Context, req planner.SiteShutdown) (r planner.SiteResult, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		r, err = c.ShutDownSite(ctx, req)
		return err
	})
	return r, err
}

// StartSite starts the guests that ShutDownSite has stopped.
func (b *apiBackend) StartSite(ctx context.Context, by string) (r planner.SiteResult, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		r, err = c.StartSite(ctx, by)
		return err
	})
	return r, err
}
