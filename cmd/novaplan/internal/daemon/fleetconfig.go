package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fleetconfig"
	"github.com/novaplan/novaplan/internal/server/api/sso"
)

// fleetConfig is a server's part in the blocks of server.hcl that belong to the fleet.
type fleetConfig struct {
	keeper   atomic.Pointer[fleetconfig.Keeper] // nil until the record is open, which other members don't wait for
	archiver atomic.Pointer[archive.Scheduler]  // nil while no archives are scheduled
	// source is held while spec_dir or the repository is followed, so that one ends before the other begins.
	source sync.Mutex
	// unreachable is why this member, as a follower, last failed to read the repository, or nil.
	unreachable atomic.Pointer[error]
}

func (f *fleetConfig) inForce() *fleetconfig.InForce { return f.keeper.Load().InForce() }

func (f *fleetConfig) signOn() *sso.Provider { return f.inForce().SignOn }

// openFleetConfig needs the node and the sealer.
func (s *server) openFleetConfig() {
	s.fleet.keeper.Store(fleetconfig.New(s.conf, fleetconfig.Options{
		Cluster: configCluster{s.node, s}, LoadKey: s.sealer.loadKey, Receivers: s.receivers, Log: s.log,
	}))
}

// keepFleetConfig publishes the edits of this member's file, and takes up those of the others, until ctx ends.
func (s *server) keepFleetConfig(ctx context.Context) { s.fleet.keeper.Load().Run(ctx) }

// configCluster implements fleetconfig.Cluster.
type configCluster struct {
	*cluster.Node
	s *server
}

// IsCurrent implements fleetconfig.Cluster.
func (c configCluster) IsCurrent() bool {
	leader, _ := c.Leader()
	return c.Term() != 0 || leader != "" && leader != c.s.conf.Name && !c.Behind() && c.State().Level > 0
}

// IsAlone implements fleetconfig.Cluster.
func (c configCluster) IsAlone(ctx context.Context) bool {
	members, _ := c.Members(ctx) // It fails only in a server that is ending.
	return len(members) == 1 && members[0].ID == c.s.conf.Name
}

// publishQuestion, followed by a state.SetConfigBlock in JSON, asks the leader to propose it. Only members can ask.
const publishQuestion = "publish "

// publishAnswer is the answer to publishQuestion.
type publishAnswer struct {
	Index uint64 `json:"index,omitempty"`
	Error string `json:"error,omitempty"`
}

// Publish implements fleetconfig.Cluster.
func (c configCluster) Publish(ctx context.Context, block *state.SetConfigBlock) error {
	if c.Term() != 0 {
		_, err := c.s.proposeBlock(ctx, block)
		return err
	}
	leader, _ := c.Leader()
	question, _ := json.Marshal(block) // It has only texts, bytes and numbers.
	data, err := c.AskMember(ctx, leader, append([]byte(publishQuestion), question...))
	var answer publishAnswer
	switch {
	case err != nil:
		return err
	case json.Unmarshal(data, &answer) != nil:
		return fmt.Errorf("server %s gave no answer", leader)
	case answer.Error != "":
		return fmt.Errorf("server %s answers: %s", leader, answer.Error)
	}
	return c.Wait(ctx, answer.Index)
}

// answerPublish answers a publishQuestion, and reports false for any other.
func (s *server) answerPublish(ctx context.Context, question []byte) ([]byte, bool) {
	question, isPublish := bytes.CutPrefix(question, []byte(publishQuestion))
	if !isPublish {
		return nil, false
	}
	var answer publishAnswer
	var block state.SetConfigBlock
	err := json.Unmarshal(question, &block)
	if k := s.fleet.keeper.Load(); k == nil || !k.HasTried() {
		err = errors.New("it has not yet published its own blocks")
	} else if err == nil {
		answer.Index, err = s.proposeBlock(ctx, &block)
	}
	if err != nil {
		answer.Error = err.Error()
	}
	data, _ := json.Marshal(answer) // It has only a text and a number.
	return data, true
}

// proposeBlock returns the index of the entry. It refuses a block that the leader couldn't go by for lack of the key.
func (s *server) proposeBlock(ctx context.Context, block *state.SetConfigBlock) (uint64, error) {
	if _, err := s.sealer.Open(block.Text); err != nil {
		return 0, errors.New("the leader's secrets key doesn't open it; give all servers the same secrets_key")
	}
	result, err := s.node.Propose(ctx, state.Command{SetConfigBlock: block})
	if err == nil && result.Refused != nil {
		err = result.Refused
	}
	return result.Index, err
}

// runArchiver saves archives by the schedule in force until ctx ends. A hanging mount does not block the shutdown.
func (s *server) runArchiver(ctx context.Context) {
	schedule := func(f *fleetconfig.InForce) archive.Schedule { return f.Archive }
	fleetconfig.Follow(ctx, s.fleet.keeper.Load(), schedule, func(ctx context.Context, a archive.Schedule) {
		archiver, done := archive.NewScheduler(a, s.node, s.conf.Name, s.log), make(chan struct{})
		s.fleet.archiver.Store(archiver)
		defer s.fleet.archiver.Store(nil)
		go func() {
			defer close(done)
			archiver.Run(ctx)
		}()
		<-ctx.Done()
		select {
		case <-done:
		case <-time.After(shutdownTimeout):
			s.log.Warn("an archive is left unfinished", "dir", a.Dir)
		}
	})
}
