package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
	"github.com/novaplan/novaplan/cmd/novaplan/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/server/config"
	"github.com/novaplan/novaplan/spec"
)

// sealer seals with the servers' key.
type sealer struct {
	node *cluster.Node
	conf *config.Config
	log  *slog.Logger
}

// Seal seals a text.
func (s *sealer) Seal(plain string) (spec.Secret, error) {
	key, err := s.loadKey()
	if errors.Is(err, seal.ErrNoKey) {
		err = &wire.Error{Code: api.CodeNoKey, Message: err.Error()}
	}
	if err != nil {
		return spec.Secret{}, err
	}
	return key.Seal(plain), nil
}

// sealSpec returns a spec with its secrets sealed, and leaves the one that it is given as it is.
func (s *sealer) sealSpec(plain *spec.Spec) (*spec.Spec, error) {
	if plain.HasLogins() {
		level := s.node.State().Level
		if _, err := s.loadKey(); errors.Is(err, seal.ErrNoKey) || level > 0 && level < state.LevelContent {
			s.log.Warn(secrets.UnsealedLoginsWarning)
			plain = seal.Apart(plain)
			plain.InlineLogins()
		}
	}
	if !secrets.InSpec(plain) {
		return plain, nil
	}
	key, err := s.loadKey()
	if err != nil {
		return nil, err
	}
	sealed := seal.Apart(plain)
	seal.Spec(key, sealed)
	return sealed, nil
}

// keyPollInterval is the time between two looks whether the file of the key has changed.
const keyPollInterval = 2 * time.Second

// pollKeys keeps the names of the keys up to date until ctx ends. Who asks for them doesn't read the file: its disk
// may hang.
func (s *server) pollKeys(ctx context.Context) {
	for {
		names := s.sealer.keyIDs()
		s.keyNames.Store(&names)
		if loop.Sleep(ctx, keyPollInterval) != nil {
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

// keyIDs reads the names of the keys; nil when there are none, or none that can be read.
func (s *sealer) keyIDs() (names []string) {
	key, err := seal.LoadFile(s.conf.SecretsKey)
	if err != nil {
		return nil
	}
	for _, info := range key.Keys() {
		names = append(names, info.ID)
	}
	return names
}

// activeKeyID names the key that this member seals with now; "" when it has none, or none that can be read.
func (s *sealer) activeKeyID() string {
	for _, name := range s.keyIDs() {
		return name
	}
	return ""
}

// loadKey reads the key. A single server makes its own with the first secret; several must be given the same one.
func (s *sealer) loadKey() (*seal.Key, error) {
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
