package daemon

import (
	"context"
	"errors"
	"io"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/attention"
)

// memberAPI implements the API's calls about members and archives.
type memberAPI struct {
	node   *cluster.Node
	self   string // the name of this member
	sealer *sealer
	judge  func([]cluster.MemberInfo) map[string][]attention.Lack
}

// Members lists the members.
func (m *memberAPI) Members(ctx context.Context) ([]wire.Member, error) {
	known, err := m.node.Members(ctx)
	if err != nil {
		return nil, err
	}
	out, lacks := make([]wire.Member, 0, len(known)), m.judge(known)
	for _, k := range known {
		if k.ID == m.self { // The key file may have changed since the last poll.
			k.Keys = m.sealer.keyIDs()
		}
		var problems []string
		if k.ClockProblem != "" {
			problems = append(problems, k.ClockProblem)
		}
		for _, lack := range lacks[k.ID] {
			if lack.HindersLeading() {
				problems = append(problems, lack.Problem)
			}
		}
		out = append(out, wire.Member{
			ID: k.ID, Address: k.Address, Voter: k.Voter, Leader: k.Leader, Healthy: k.Healthy, Problem: k.Problem,
			LastContact: k.LastContact.Milliseconds(), Applied: k.Applied, Version: k.Version,
			Level: k.Level, Keys: k.Keys, Lacks: problems,
		})
	}
	return out, nil
}

// RemoveMember removes a member permanently.
func (m *memberAPI) RemoveMember(ctx context.Context, id string) error {
	if err := m.node.RemoveMember(ctx, id); err != nil {
		return err
	}
	awaitRaise(ctx, m.node) // The end of its certificates is recorded next.
	return nil
}

// TransferLeadership makes another member the leader.
func (m *memberAPI) TransferLeadership(ctx context.Context, id string) error {
	return m.node.TransferLeadership(ctx, id)
}

// Save writes an archive of the record.
func (m *memberAPI) Save(ctx context.Context, w io.Writer) (wire.Snapshot, error) {
	info, err := m.node.Save(ctx, w)
	return wire.Snapshot{
		Cluster: info.ClusterID, Fleet: info.Fleet, Index: info.Index, Term: info.Term, Level: info.Level,
		Bytes: info.Bytes,
	}, err
}

// Restore replaces the record with an archive.
func (m *memberAPI) Restore(ctx context.Context, r io.Reader) error {
	err := m.node.Restore(ctx, r)
	switch {
	case errors.Is(err, state.ErrCorrupt):
		return &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	case errors.Is(err, state.ErrNewer), errors.Is(err, cluster.ErrMode):
		return &wire.Error{Code: wire.CodeRefused, Message: err.Error()}
	}
	return err
}

// convertMembers returns members as package attention takes them, with what they lack.
func (s *server) convertMembers(known []cluster.MemberInfo) []attention.Member {
	members, lacks := notify.ConvertMembers(known), s.judgeMembers(known)
	for i, m := range members {
		members[i].Lacks, members[i].IsChecked = lacks[m.ID]
		if m.ID == s.conf.Name {
			members[i].Expects = s.conf.Expect
		}
	}
	return members
}
