package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/task"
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
	once, err := s.WithKey()
	if err != nil {
		return spec.Secret{}, err
	}
	return once.Seal(plain)
}

// WithKey implements api.KeyLoader.
func (s *sealer) WithKey() (api.Sealer, error) {
	key, err := s.loadKey()
	if errors.Is(err, seal.ErrNoKey) {
		err = &wire.Error{Code: wire.CodeNoKey, Message: err.Error()}
	}
	return api.SealFunc(func(plain string) (spec.Secret, error) { return key.Seal(plain), nil }), err
}

// Open returns the text of a sealed secret.
func (s *sealer) Open(secret spec.Secret) (string, error) {
	key, err := s.loadKey()
	if err != nil {
		return "", err
	}
	return key.Open(secret)
}

// sealSpec returns the spec with its secrets sealed. It does not modify its argument.
func (s *sealer) sealSpec(plain *spec.Spec) (*spec.Spec, error) {
	if plain.HasLogins() {
		if _, err := s.loadKey(); errors.Is(err, seal.ErrNoKey) {
			s.log.Warn(secrets.UnsealedLoginsWarning)
			plain = seal.CloneSpec(plain)
			plain.InlineLogins()
		}
	}
	if plain.HasPasswords() {
		if _, err := s.loadKey(); errors.Is(err, seal.ErrNoKey) {
			s.log.Warn(secrets.UnsealedPasswordsWarning)
			plain = seal.CloneSpec(plain)
			plain.InlinePasswords()
		}
	}
	if !secrets.InSpec(plain) {
		return plain, nil
	}
	key, err := s.loadKey()
	if err != nil {
		return nil, err
	}
	sealed := seal.CloneSpec(plain)
	seal.Spec(key, sealed)
	return sealed, nil
}

// keyPollInterval is the time between two reads of the key file.
const keyPollInterval = 2 * time.Second

// pollKeys refreshes keyNames until ctx ends, so that callers of keys never wait for a hanging disk.
func (s *server) pollKeys(ctx context.Context) {
	for {
		task.Begin(ctx)
		names := s.sealer.keyIDs()
		s.keyNames.Store(&names)
		if _, err := os.Stat(s.conf.SecretsKey); len(names) > 0 || errors.Is(err, os.ErrNotExist) {
			task.Report(ctx, nil) // A fleet without secrets needs no key.
		} else {
			task.Report(ctx, fmt.Errorf("%s can't be read as a key file", s.conf.SecretsKey))
		}
		if loop.Sleep(ctx, keyPollInterval) != nil {
			return
		}
	}
}

// keys returns this member's key IDs as last read, the sealing key first.
func (s *server) keys() []string {
	if names := s.keyNames.Load(); names != nil {
		return *names
	}
	return nil
}

// keyIDs reads the IDs in the key file. It returns nil if the file is missing or unreadable.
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

// activeKeyID returns the ID of the key that this member seals with, or "".
func (s *sealer) activeKeyID() string {
	for _, name := range s.keyIDs() {
		return name
	}
	return ""
}

// loadKey reads the key. A single server creates it on first use; members of a cluster must be given a shared one.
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
