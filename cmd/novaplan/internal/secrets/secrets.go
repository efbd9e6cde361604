package secrets

import (
	"errors"
	"fmt"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec"
)

// Purpose is the use of a sealed spec. It decides how a missing key is handled.
type Purpose int

const (
	ForPreview  Purpose = iota // nothing is stored, so a temporary key will do
	ForApply                   // the cluster's key is required; the first secret creates it
	ForTakeover                // a lost key is replaced with a new one
)

// PreviewKey returns this process's temporary key; see ForPreview.
var PreviewKey = sync.OnceValue(seal.NewKey)

// Seal seals every secret of s in place. It reports whether the cluster's key is lost, meaning that the record has
// secrets but the key is not on this machine.
func Seal(s *spec.Spec, id wire.Identity, purpose Purpose) (lost bool, err error) {
	if !InSpec(s) && (purpose != ForTakeover || !id.Secrets) {
		return false, nil
	}
	key, err := seal.Load(id.Cluster)
	if errors.Is(err, seal.ErrNoKey) {
		lost = id.Secrets
		switch {
		case lost && purpose == ForApply:
			return true, keyLostError(id.Cluster)
		case purpose == ForPreview:
			key, err = PreviewKey(), nil
		default:
			key, err = seal.LoadOrCreate(id.Cluster)
		}
	}
	if err != nil {
		return lost, err
	}
	unsealed := s.Instances
	seal.Spec(key, s)
	for i := range unsealed { // Only a machine that has the key compares user data by line; see WithUserData.
		if public := unsealed[i].UserData.Public; s.Instances[i].UserData.Public != public {
			s.Instances[i].UserData.Public = public
		}
	}
	return lost, nil
}

func keyLostError(cluster string) error {
	path, err := seal.Path(cluster)
	if err != nil {
		return err
	}
	return &wire.Error{
		Code: wire.CodeFailed, Message: "the key of this cluster's secrets is missing: " + path,
		Detail: []string{
			"Copy it from where this fleet was applied last (mode 0600). If it is lost, " +
				"`novaplan takeover` makes a new one",
			"and seals the secrets of the spec with it. Nothing was changed.",
		},
	}
}

// WarnKeyLost warns that all secrets appear changed because the key is missing.
func WarnKeyLost(c *cli.Context, id wire.Identity) {
	path, err := seal.Path(id.Cluster)
	if err != nil {
		return
	}
	fmt.Fprintf(c.Err, "%s the key of this cluster's secrets is missing: %s\n", c.Palette(c.Err).Warn("Warning:"), path)
	fmt.Fprintln(c.Err, "  All secrets in the spec look changed, and apply will refuse. "+
		"Copy the key from where this fleet was applied last;")
	fmt.Fprintln(c.Err, "  if it is lost, `novaplan takeover` makes a new one.")
	fmt.Fprintln(c.Err)
}

// InSpec reports whether s has secrets: user data, passwords, fence options, Ceph keys or image logins.
func InSpec(s *spec.Spec) bool { return len(s.Secrets()) > 0 }

// InRecord reports whether a record has secrets: those of its spec, or copies of UEFI variables and TPM state.
func InRecord(st state.State) bool {
	for range st.FirmwareSecrets() {
		return true
	}
	return st.Desired != nil && InSpec(st.Desired.Spec)
}

// SealText seals a text with this user's key of a cluster. The record's first secret creates the key.
func SealText(st state.State, plain string) (spec.Secret, error) {
	key, err := seal.Load(st.ClusterID)
	if errors.Is(err, seal.ErrNoKey) && InRecord(st) {
		err = fmt.Errorf("%w; copy it from where this fleet was applied last, or if it is lost, "+
			"`novaplan takeover` makes a new one", err)
	} else if errors.Is(err, seal.ErrNoKey) {
		key, err = seal.LoadOrCreate(st.ClusterID)
	}
	if err != nil {
		return spec.Secret{}, err
	}
	return key.Seal(plain), nil
}

// Open opens a secret with this user's key of a cluster.
func Open(cluster string, s spec.Secret) (string, error) {
	key, err := seal.Load(cluster)
	if err != nil {
		return "", err
	}
	return key.Open(s)
}

// Keyring finds out which keys sealed secrets. It loads the keys on every call, because they may have been rotated.
type Keyring func() (*seal.Key, error)

// SealedBy names the key of each secret.
func (read Keyring) SealedBy(secrets []spec.Secret) ([]string, error) {
	if len(secrets) == 0 {
		return nil, nil // The key may not exist yet.
	}
	key, err := read()
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(secrets))
	for i := range secrets {
		ids[i] = key.SealedBy(secrets[i])
	}
	return ids, nil
}

// These warnings are about servers without a key.
const (
	UnsealedPasswordsWarning = "metadata.admin_pass is recorded unsealed until the servers have a secrets_key"
	UnsealedLoginsWarning    = "logins in the URLs of images are recorded unsealed until the servers have a secrets_key"
)
