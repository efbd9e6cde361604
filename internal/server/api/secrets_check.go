package api

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// checkSealedSecrets rejects a spec with secrets that no available key opens. Otherwise the spec would come into force,
// and operations that need the secrets would fail later, on a host. If ring or s is nil, nothing is checked.
func checkSealedSecrets(ring Keys, s *spec.Spec) error {
	if ring == nil || s == nil {
		return nil
	}
	ids, err := ring.SealedBy(sealedSecrets(s))
	if err != nil {
		return &wire.Error{
			Code:    wire.CodeFailed,
			Message: "can't check whether the secrets of this spec can be opened: " + err.Error(),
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
		Code: wire.CodeRefused, Message: fmt.Sprintf("no key here opens %d of the %d secrets of this spec: "+
			"they were sealed with one that was dropped, or is another cluster's", closed, len(ids)),
		Detail: []string{
			"Nothing was changed. novaplan plan and apply seal the secrets of a folder anew; " +
				"a saved plan has to be made again.",
			"For an older revision, or a plan that waits, put the old keys back first (FILE.dropped of novaplan " +
				"server key rotate).",
		},
	}
}

// sealedSecrets returns the sealed secrets of s, each once.
func sealedSecrets(s *spec.Spec) []spec.Secret {
	known := map[string]bool{}
	var secrets []spec.Secret
	for _, one := range s.Secrets() {
		if id := string(one.HMAC) + string(one.Sealed); len(one.Sealed) > 0 && !known[id] {
			known[id] = true
			secrets = append(secrets, one)
		}
	}
	return secrets
}
