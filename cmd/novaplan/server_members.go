package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// members is the cluster as the API knows it.
type members struct {
	node   *cluster.Node
	self   string // the name of this member
	sealer *sealer
}

// Members lists the members.
func (m *members) Members(ctx context.Context) ([]wire.Member, error) {
	known, err := m.node.Members(ctx)
	if err != nil {
		return nil, err
	}
	out := make([]wire.Member, 0, len(known))
	for _, k := range known {
		if k.ID == m.self { // its file may have changed just now
			k.Keys = m.sealer.names()
		}
		out = append(out, wire.Member{
			ID: k.ID, Address: k.Address, Voter: k.Voter, Leader: k.Leader, Healthy: k.Healthy, Problem: k.Problem,
			LastContact: k.LastContact.Milliseconds(), Applied: k.Applied, Version: k.Version,
			Level: k.Level, Keys: k.Keys,
		})
	}
	return out, nil
}

// RemoveMember takes a member out for good.
func (m *members) RemoveMember(ctx context.Context, id string) error {
	return m.node.RemoveMember(ctx, id)
}

// TransferLeadership makes another member the leader.
func (m *members) TransferLeadership(ctx context.Context, id string) error {
	return m.node.TransferLeadership(ctx, id)
}

// Save writes an archive of the record.
func (m *members) Save(ctx context.Context, w io.Writer) (wire.Snapshot, error) {
	info, err := m.node.Save(ctx, w)
	return wire.Snapshot{
		Cluster: info.ClusterID, Fleet: info.Fleet, Index: info.Index, Term: info.Term, Level: info.Level,
		Bytes: info.Bytes,
	}, err
}

// Restore puts an archive in the record's place.
func (m *members) Restore(ctx context.Context, r io.Reader) error { return m.node.Restore(ctx, r) }

// sealer seals with the servers' key.
type sealer struct {
	node *cluster.Node
	conf *serverConfig
	log  *slog.Logger
}

// Seal seals a text.
func (s *sealer) Seal(plain string) (spec.Secret, error) {
	key, err := s.key()
	if errors.Is(err, seal.ErrNoKey) {
		err = &wire.Error{Code: api.CodeNoKey, Message: err.Error()}
	}
	if err != nil {
		return spec.Secret{}, err
	}
	return key.Seal(plain), nil
}

// spec returns a spec with its secrets sealed, and leaves the one that it is given as it is.
func (s *sealer) spec(plain *spec.Spec) (*spec.Spec, error) {
	if plain.HasLogins() {
		level := s.node.State().Level
		if _, err := s.key(); errors.Is(err, seal.ErrNoKey) || level > 0 && level < state.LevelContent {
			s.log.Warn(loginsUnsealed)
			plain = seal.Apart(plain)
			plain.InlineLogins()
		}
	}
	if !hasSecrets(plain) {
		return plain, nil
	}
	key, err := s.key()
	if err != nil {
		return nil, err
	}
	sealed := seal.Apart(plain)
	seal.Spec(key, sealed)
	return sealed, nil
}

// keyLook is the time between two looks whether the file of the key has changed.
const keyLook = 2 * time.Second

// lookAtKeys keeps the names of the keys up to date until ctx ends. Who asks for them doesn't read the file: its disk
// may hang.
func (s *server) lookAtKeys(ctx context.Context) {
	for {
		names := s.sealer.names()
		s.keyNames.Store(&names)
		if pause(ctx, keyLook) != nil {
			return
		}
	}
}

// keys names the keys of this member as they were seen last, the one that it seals with first.
func (s *server) keys() []string {
	if names := s.keyNames.Load(); names != nil {
		return *names
	}
	return nil
}

// names reads the names of the keys; nil when there are none, or none that can be read.
func (s *sealer) names() (names []string) {
	key, err := seal.LoadFile(s.conf.SecretsKey)
	if err != nil {
		return nil
	}
	for _, info := range key.Keys() {
		names = append(names, info.ID)
	}
	return names
}

// sealsWith names the key that this member seals with now; "" when it has none, or none that can be read.
func (s *sealer) sealsWith() string {
	for _, name := range s.names() {
		return name
	}
	return ""
}

// key reads the key. A single server makes its own with the first secret; several must be given the same one.
func (s *sealer) key() (*seal.Key, error) {
	load := seal.LoadFile
	if s.conf.Expect == 1 {
		load = seal.LoadOrCreateFile
	}
	key, err := load(s.conf.SecretsKey)
	if errors.Is(err, seal.ErrNoKey) {
		return nil, fmt.Errorf("%w: make one with novaplan server key, and give all members the same (secrets_key)",
			err)
	}
	return key, err
}
