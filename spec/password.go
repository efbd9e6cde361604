package spec

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// AdminPassKey is the key of an instance's metadata that cloudbase-init takes for the administrator's password.
//
// The language moves its value to Instance.AdminPass. It remains in Instance.Metadata, in plain text, in the specs of
// older versions and of servers without a secrets key, and in the servers of API clients. Whatever shows metadata must
// therefore call ShownMetadata.
const AdminPassKey = "admin_pass"

// Password returns the administrator's password, wherever the instance keeps it. It is zero if there is none.
func (i *Instance) Password() Secret {
	if plain := i.Metadata[AdminPassKey]; plain != "" && i.AdminPass.IsZero() {
		return NewSecret(plain)
	}
	return i.AdminPass
}

// ShownMetadata returns the metadata with a placeholder for the password. The caller must not modify it.
func (i *Instance) ShownMetadata() map[string]string {
	return i.MetadataWith(i.Password().String())
}

// MetadataWith returns the metadata with a text as its password, if that isn't empty. The caller must not modify it.
func (i *Instance) MetadataWith(password string) map[string]string {
	if password == "" {
		return i.Metadata
	}
	all := make(map[string]string, len(i.Metadata)+1)
	maps.Copy(all, i.Metadata)
	all[AdminPassKey] = password
	return all
}

// SameMetadata reports whether two instances have equal metadata. A sealed password can't be compared with a plain one,
// and counts as the same, so that sealing it is no edit of the guest.
func (i *Instance) SameMetadata(other *Instance) bool {
	if i.AdminPass.IsZero() && other.AdminPass.IsZero() {
		return maps.Equal(i.Metadata, other.Metadata)
	}
	return maps.Equal(i.ShownMetadata(), other.ShownMetadata()) &&
		(i.AdminPass.IsZero() || other.AdminPass.IsZero() || bytes.Equal(i.AdminPass.HMAC, other.AdminPass.HMAC))
}

// HasPasswords reports whether any instance has an AdminPass.
func (s *Spec) HasPasswords() bool {
	return slices.ContainsFunc(s.Instances, func(i Instance) bool { return !i.AdminPass.IsZero() })
}

// InlinePasswords moves unsealed passwords back into Metadata, for a server without a secrets key.
func (s *Spec) InlinePasswords() {
	s.Instances = copyOnEdit(s.Instances, func(i *Instance) bool {
		password, plain := i.AdminPass.Plain()
		if plain {
			i.Metadata, i.AdminPass = i.MetadataWith(password), Secret{}
		}
		return plain
	})
}

// IsUserName reports whether a guest's agent can be given a name, in which no separator of its user database may stand.
func IsUserName(name string) bool {
	return name != "" && len(name) <= 256 && name[0] != '-' && name == strings.TrimSpace(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return r == ':' || unicode.IsControl(r) })
}
