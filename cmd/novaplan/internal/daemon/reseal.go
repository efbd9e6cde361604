package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/spec"
)

const (
	// resealInterval is how often the record is searched again while the file has older keys. A request may commit
	// secrets that it sealed just before the key changed.
	resealInterval = time.Minute
	resealBatch    = 16 // secrets in one entry of the log, each with up to spec.MaxUserData
)

// resealSecrets moves the secrets that no folder can apply again to the key that seals now: access keys, and those of
// the objects that API clients have made. It runs on the leader until ctx ends.
func (s *server) resealSecrets(ctx context.Context) error {
	var done string
	var doneAt time.Time
	for loop.Sleep(ctx, keyPollInterval) == nil {
		names := s.keys()
		if len(names) < 2 || names[0] == done && time.Since(doneAt) < resealInterval {
			continue
		}
		key, err := s.sealer.loadKey()
		if err != nil {
			continue // pollKeys will find it gone too
		}
		r := resealer{key: key, active: key.Keys()[0].ID}
		for _, command := range r.commands(s.node.State()) {
			result, failed := s.node.Propose(ctx, command)
			if err = errors.Join(err, failed); result.Refused != nil {
				err = errors.Join(err, result.Refused)
			}
		}
		if err == nil {
			done, doneAt = r.active, time.Now()
		} else if ctx.Err() == nil {
			s.log.Warn("secrets are not yet sealed with the new key", "error", err)
		}
	}
	return ctx.Err()
}

// resealer seals the secrets of older keys again with the active key.
type resealer struct {
	key    *seal.Key
	active string
}

// renew replaces a secret that an older key has sealed, and reports whether it did.
func (r resealer) renew(secret *spec.Secret) bool {
	if by := r.key.SealedBy(*secret); by == "" || by == r.active {
		return false
	}
	plain, err := r.key.Open(*secret)
	if err == nil {
		*secret = r.key.Seal(plain)
	}
	return err == nil
}

// commands returns the commands that reseal the secrets of a record.
func (r resealer) commands(st state.State) (all []state.Command) {
	for _, key := range st.LiveAccessKeys(time.Now()) {
		if r.renew(&key.Secret) {
			put := &state.PutAccessKey{ID: key.ID, Secret: key.Secret, Reseal: true}
			all = append(all, state.Command{PutAccessKey: put})
		}
	}
	var renewed []state.Resealed
	seen := map[string]bool{}
	for secret := range st.ObjectSecrets() {
		was, sealed := secret.HMAC, string(secret.Sealed)
		if !seen[sealed] && r.renew(&secret) {
			renewed = append(renewed, state.Resealed{Was: was, Now: secret})
		}
		seen[sealed] = true
	}
	for batch := range slices.Chunk(renewed, resealBatch) {
		all = append(all, state.Command{Reseal: &state.Reseal{Secrets: batch}})
	}
	return all
}
