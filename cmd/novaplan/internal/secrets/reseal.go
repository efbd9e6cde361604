package secrets

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// resealBytes limits the secrets in one entry of the log.
const resealBytes = 256 << 10

// renew replaces a secret that an older key has sealed, and reports whether it did.
func renew(key *seal.Key, secret *spec.Secret) bool {
	if by := key.SealedBy(*secret); by == "" || by == key.Keys()[0].ID {
		return false
	}
	plain, err := key.Open(*secret)
	if err == nil {
		*secret = key.Seal(plain)
	}
	return err == nil
}

// ResealCommands move the secrets that no folder can apply again to the key that seals now: access keys, copies of
// firmware state, the key of the authority, blocks of server.hcl, and those of the objects that API clients have made.
func ResealCommands(key *seal.Key, st state.State) (all []state.Command) {
	for _, access := range st.LiveAccessKeys(time.Now()) {
		if renew(key, &access.Secret) {
			put := &state.PutAccessKey{ID: access.ID, Secret: access.Secret, Reseal: true}
			all = append(all, state.Command{PutAccessKey: put})
		}
	}
	if st.Authority != nil {
		if authority := *st.Authority; renew(key, &authority.Key) {
			all = append(all, state.Command{Enroll: &state.Enroll{Reseal: &authority}})
		}
	}
	var batch *state.Reseal
	seen, size := map[string]bool{}, 0
	others := slices.AppendSeq(slices.Collect(st.ObjectSecrets()), st.FirmwareSecrets())
	for _, secret := range slices.AppendSeq(others, st.ConfigSecrets()) {
		was := secret.HMAC
		if seen[string(was)] || !renew(key, &secret) {
			continue
		}
		bytes := len(was) + len(secret.HMAC) + len(secret.Sealed)
		if size += bytes; batch == nil || size > resealBytes {
			batch, size = &state.Reseal{}, bytes
			all = append(all, state.Command{Reseal: batch})
		}
		batch.Secrets, seen[string(was)] = append(batch.Secrets, state.Resealed{Was: was, Now: secret}), true
	}
	return all
}
