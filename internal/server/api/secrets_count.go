package api

import (
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// countKeyUsage counts the record's secrets by key, separately for the revision in force, pending plans and older
// revisions. Access keys and the objects of API clients count as in force. Equal secrets count once in each group.
func countKeyUsage(ring Keys, st state.State) (wire.SecretKeys, error) {
	keys := map[string]*wire.SecretKey{}
	count := func(revisions []*state.Revision, others []spec.Secret, to func(*wire.SecretKey) *int) error {
		secrets, err := distinctSecrets(st, revisions, others)
		if err != nil {
			return err
		}
		ids, err := ring.SealedBy(secrets)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if keys[id] == nil {
				keys[id] = &wire.SecretKey{ID: id}
			}
			*to(keys[id])++
		}
		return nil
	}
	inForce, waiting, older := groupRevisions(st)
	for _, group := range []struct {
		revisions []*state.Revision
		others    []spec.Secret
		to        func(*wire.SecretKey) *int
	}{
		{inForce, secretsOfClients(st), func(k *wire.SecretKey) *int { return &k.InForce }},
		{waiting, nil, func(k *wire.SecretKey) *int { return &k.Waiting }},
		{older, nil, func(k *wire.SecretKey) *int { return &k.Older }},
	} {
		if err := count(group.revisions, group.others, group.to); err != nil {
			return wire.SecretKeys{}, err
		}
	}
	found := wire.SecretKeys{Revision: st.Revision, Keys: []wire.SecretKey{}}
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		found.Keys = append(found.Keys, *keys[id])
	}
	return found, nil
}

// groupRevisions returns all specs that the record stores, grouped by their use.
func groupRevisions(st state.State) (inForce, waiting, older []*state.Revision) {
	heads := st.Heads()
	for _, rev := range st.Revisions.All() {
		if rev.Number == heads[rev.TenantName()] {
			inForce = append(inForce, rev)
		} else {
			older = append(older, rev)
		}
	}
	for _, p := range st.Plans.All() {
		waiting = append(waiting, &p.Manifest)
	}
	return inForce, waiting, older
}

// secretsOfClients returns the secrets that no revision has: those of access keys, objects, firmware state and blocks
// of server.hcl, and the key of the authority.
func secretsOfClients(st state.State) (secrets []spec.Secret) {
	if st.Authority != nil {
		secrets = append(secrets, st.Authority.Key)
	}
	for _, key := range st.LiveAccessKeys(time.Now()) {
		secrets = append(secrets, key.Secret)
	}
	secrets = slices.AppendSeq(secrets, st.ConfigSecrets())
	return slices.AppendSeq(slices.AppendSeq(secrets, st.ObjectSecrets()), st.FirmwareSecrets())
}

// distinctSecrets returns the sealed secrets of revisions and among others, each once.
func distinctSecrets(st state.State, revisions []*state.Revision, others []spec.Secret) ([]spec.Secret, error) {
	known := map[string]bool{}
	var secrets []spec.Secret
	note := func(all []spec.Secret) {
		for _, s := range all {
			if key := string(s.HMAC) + string(s.Sealed); len(s.Sealed) > 0 && !known[key] {
				known[key] = true
				secrets = append(secrets, s)
			}
		}
	}
	note(others)
	for _, rev := range revisions {
		all, err := st.SecretsOf(rev)
		if err != nil {
			return nil, err
		}
		note(all)
	}
	return secrets, nil
}
