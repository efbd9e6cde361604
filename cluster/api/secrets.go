package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Keys tells which key sealed secrets. It opens none.
type Keys interface {
	// SealedBy returns a name of the key of each secret, "" of one that no key here opens.
	SealedBy(secrets []spec.Secret) ([]string, error)
}

func (h *Handler) secretRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "secret-keys", Method: http.MethodGet, Path: "/v1/secrets/keys", Tags: []string{"plan"},
		Summary: "How many secrets of the record were sealed with which key: those that are needed can't be dropped",
	}, h.secretKeys)
}

// secretKeys counts by key. Equal secrets count once in each place.
func (h *Handler) secretKeys(context.Context, *struct{}) (*out[wire.SecretKeys], error) {
	if h.Keys == nil {
		return nil, h.readOnly()
	}
	st := h.Planner.State()
	keys := map[string]*wire.SecretKey{}
	count := func(revisions []*state.Revision, to func(*wire.SecretKey) *int) error {
		secrets, err := distinctSecrets(st, revisions)
		if err != nil {
			return err
		}
		ids, err := h.Keys.SealedBy(secrets)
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
	inForce, waiting, older := placesOf(st)
	for _, place := range []struct {
		revisions []*state.Revision
		to        func(*wire.SecretKey) *int
	}{
		{inForce, func(k *wire.SecretKey) *int { return &k.InForce }},
		{waiting, func(k *wire.SecretKey) *int { return &k.Waiting }},
		{older, func(k *wire.SecretKey) *int { return &k.Older }},
	} {
		if err := count(place.revisions, place.to); err != nil {
			return nil, err
		}
	}
	found := wire.SecretKeys{Revision: st.Revision, Keys: []wire.SecretKey{}}
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		found.Keys = append(found.Keys, *keys[id])
	}
	return answer(found)
}

// opened refuses a spec with secrets that no key here opens: it would come into force, and whatever needs them would
// fail later, on a host.
func (h *Handler) opened(s *spec.Spec) error {
	if h.Keys == nil || s == nil {
		return nil
	}
	ids, err := h.Keys.SealedBy(sealedIn(s))
	if err != nil {
		return &wire.Error{
			Code: CodeFailed, Message: "nobody can tell whether the secrets of this spec can be opened: " + err.Error(),
		}
	}
	closed := 0
	for _, id := range ids {
		if id == "" {
			closed++
		}
	}
	if closed == 0 {
		return nil
	}
	return &wire.Error{
		Code: CodeRefused, Message: fmt.Sprintf("no key here opens %d of the %d secrets of this spec: "+
			"they were sealed with one that was dropped, or is another cluster's", closed, len(ids)),
		Detail: []string{
			"Nothing was changed. novaplan plan and apply seal the secrets of a folder anew; " +
				"a saved plan has to be made again.",
			"For an older revision, or a plan that waits, put the old keys back first (FILE.dropped of novaplan " +
				"server key rotate).",
		},
	}
}

// sealedIn returns the sealed secrets of s, each once.
func sealedIn(s *spec.Spec) []spec.Secret {
	known := map[string]bool{}
	var secrets []spec.Secret
	note := func(one spec.Secret) {
		if id := string(one.HMAC) + string(one.Sealed); len(one.Sealed) > 0 && !known[id] {
			known[id] = true
			secrets = append(secrets, one)
		}
	}
	for i := range s.Instances {
		note(s.Instances[i].UserData)
	}
	for i := range s.Images {
		note(s.Images[i].SecretURL)
	}
	for i := range s.Hosts {
		if f := s.Hosts[i].Fence; f != nil {
			for _, one := range f.Options {
				note(one)
			}
		}
	}
	return secrets
}

// placesOf lists what a record keeps specs as.
func placesOf(st state.State) (inForce, waiting, older []*state.Revision) {
	for _, rev := range st.Revisions.All() {
		if rev.Number == st.Revision {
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

// distinctSecrets returns the sealed secrets of revisions, each once.
func distinctSecrets(st state.State, revisions []*state.Revision) ([]spec.Secret, error) {
	known := map[string]bool{}
	var secrets []spec.Secret
	for _, rev := range revisions {
		all, err := st.SecretsOf(rev)
		if err != nil {
			return nil, err
		}
		for _, s := range all {
			if key := string(s.HMAC) + string(s.Sealed); !known[key] {
				known[key] = true
				secrets = append(secrets, s)
			}
		}
	}
	return secrets, nil
}
