package spec

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
)

// Secret is a value that only the executor may read. Before it is sealed it holds the plain text;
// the proposer seals it before anything leaves the process, and from then on it is compared by HMAC.
//
// The plain text is never encoded: a Secret that was not sealed loses it, on purpose.
type Secret struct {
	HMAC   []byte `json:"hmac,omitempty"`   // HMAC-SHA256 of the plain text under the fleet's key
	Sealed []byte `json:"sealed,omitempty"` // nonce and XChaCha20-Poly1305 ciphertext
	// Public says which lines of user data owe nothing to a sensitive value: AllLines, or a 1 or 0 for each line.
	Public string `json:"public,omitempty"`

	plain string
	set   bool
}

// AllLines is the Public of a text without any sensitive value.
const AllLines = "all"

// IsPublic reports whether a line, counted from 0, is known to have no sensitive value.
func (s Secret) IsPublic(line int) bool {
	return s.Public == AllLines || line < len(s.Public) && s.Public[line] == '1'
}

// NewSecret returns an unsealed secret.
func NewSecret(plain string) Secret { return Secret{plain: plain, set: true} }

// Plain returns the unsealed text and whether there is one.
func (s Secret) Plain() (string, bool) { return s.plain, s.set }

// IsZero reports whether the secret is unset.
func (s Secret) IsZero() bool { return !s.set && len(s.HMAC) == 0 && len(s.Sealed) == 0 }

// String returns a placeholder, never the secret text.
func (s Secret) String() string {
	if s.IsZero() {
		return ""
	}
	return "(sensitive)"
}

// Secrets returns the secrets of s in a fixed order, each as often as it occurs.
func (s *Spec) Secrets() (all []Secret) {
	s.MapSecrets(func(secret Secret) Secret {
		all = append(all, secret)
		return secret
	})
	return all
}

// MapSecrets returns a copy of s in which f has replaced every secret. It doesn't modify s, and shares the lists that
// stay the same with it. A new secret must be added here, and to SecretsOf in cluster/state.
func (s *Spec) MapSecrets(f func(Secret) Secret) *Spec {
	replace := func(at *Secret) (changed bool) {
		was := *at
		*at = f(was)
		return at.plain != was.plain || at.set != was.set || !bytes.Equal(at.HMAC, was.HMAC) ||
			!bytes.Equal(at.Sealed, was.Sealed) || at.Public != was.Public
	}
	c := *s
	c.Instances = copyOnEdit(s.Instances, func(i *Instance) bool {
		changed := !i.UserData.IsZero() && replace(&i.UserData)
		return !i.AdminPass.IsZero() && replace(&i.AdminPass) || changed
	})
	replaceOptions := func(fence *Fence) (changed bool) {
		fence.Options = maps.Clone(fence.Options)
		for _, name := range slices.Sorted(maps.Keys(fence.Options)) {
			secret := fence.Options[name]
			changed = replace(&secret) || changed
			fence.Options[name] = secret
		}
		return changed
	}
	fences := map[*Fence]*Fence{} // Hosts that share a fence share its copy.
	c.Hosts = copyOnEdit(s.Hosts, func(h *Host) (changed bool) {
		if h.Fence == nil {
			return false
		}
		fence := *h.Fence
		changed = replaceOptions(&fence)
		fences[h.Fence] = cmp.Or(fences[h.Fence], &fence)
		h.Fence, h.MoreFences = fences[h.Fence], slices.Clone(h.MoreFences)
		for i := range h.MoreFences {
			changed = replaceOptions(&h.MoreFences[i]) || changed
		}
		return changed
	})
	c.Images = copyOnEdit(s.Images, func(i *Image) bool { return !i.SecretURL.IsZero() && replace(&i.SecretURL) })
	c.Volumes = copyOnEdit(s.Volumes, func(v *Volume) bool { return !v.SecretURL.IsZero() && replace(&v.SecretURL) })
	c.Pools = copyOnEdit(s.Pools, func(p *Pool) bool {
		if p.Ceph == nil || p.Ceph.Key.IsZero() {
			return false
		}
		p.Ceph = new(*p.Ceph)
		return replace(&p.Ceph.Key)
	})
	c.Buckets = copyOnEdit(s.Buckets, func(b *Bucket) bool {
		changed := !b.AccessKey.IsZero() && replace(&b.AccessKey)
		return !b.SecretKey.IsZero() && replace(&b.SecretKey) || changed
	})
	c.BackupKeys = copyOnEdit(s.BackupKeys, func(k *BackupKey) bool {
		return !k.PrivateKey.IsZero() && replace(&k.PrivateKey)
	})
	return &c
}
