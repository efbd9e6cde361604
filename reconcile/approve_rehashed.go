package reconcile

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// findRehashed returns the value of state.Approve.Rehashed for a stack's next spec. The record can't tell a new key
// from an edit, because it can't open secrets. User data whose key is lost counts as unchanged.
func findRehashed(open func(spec.Secret) (string, error), base, next *spec.Spec) (pairs [][2]state.Fingerprint) {
	if open == nil || base == nil || slices.EqualFunc(base.Instances, next.Instances, func(a, b spec.Instance) bool {
		return bytes.Equal(a.UserData.HMAC, b.UserData.HMAC)
	}) {
		return nil
	}
	texts := map[string]string{} // By HMAC, it has a digest of the text, or "" if that can't be opened.
	textOf := func(s spec.Secret) string {
		text, known := texts[string(s.HMAC)]
		if !known && !s.IsZero() {
			if plain, err := open(s); err == nil {
				sum := sha256.Sum256([]byte(plain))
				text = string(sum[:])
			}
			texts[string(s.HMAC)] = text
		}
		return text
	}
	byText, byAddress := map[string]spec.Secret{}, map[spec.Address]spec.Secret{}
	for i := range next.Instances {
		if in := &next.Instances[i]; textOf(in.UserData) != "" {
			byText[textOf(in.UserData)], byAddress[in.Address] = in.UserData, in.UserData
		}
	}
	paired := map[string]bool{}
	for i := range base.Instances {
		was, now := base.Instances[i].UserData, byAddress[base.Instances[i].Address]
		if text := textOf(was); text != "" && text != textOf(now) { // The instance may have another address now.
			now = byText[text]
		}
		if !was.IsZero() && !now.IsZero() && !bytes.Equal(was.HMAC, now.HMAC) && !paired[string(was.HMAC)] {
			paired[string(was.HMAC)] = true
			pairs = append(pairs, [2]state.Fingerprint{state.FingerprintOf(was.HMAC), state.FingerprintOf(now.HMAC)})
		}
	}
	return pairs[:min(len(pairs), state.MaxRehashed)]
}

// rehashedForPlan returns plan.Options.Rehashed. Only a spec in which new user data rebuilds a guest needs it.
func (c *Controller) rehashedForPlan(next *spec.Spec) [][2]state.Fingerprint {
	if next == nil || !slices.ContainsFunc(next.Instances, func(in spec.Instance) bool { return in.UserDataRebuildOnChange }) {
		return nil
	}
	return findRehashed(c.opts.Unseal, c.rec.State().Part(next.TenantName()), next)
}
