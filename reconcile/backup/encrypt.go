package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/novaplan/novaplan/cluster/state"
)

// encrypted ends the name of a file that age has encrypted.
const encrypted = ".age"

// suffixOf returns what a store adds to the names of a backup's files.
func suffixOf(s state.BackupStore) string {
	if s.Key == "" {
		return ""
	}
	return encrypted
}

// ErrNoKey means that no key of the spec opens a backup. That says nothing about its files.
var ErrNoKey = errors.New("no backup_key block has its key")

// errOtherKey is damage only where the record says which key a file was encrypted to.
var errOtherKey = errors.New("its header doesn't fit the key")

// WithKey returns a view of s that encrypts to a public key, and shows the names, lengths and content of the plain
// files. For "" that is s. Only Put and Get need the spec to have the key.
func (a Access) WithKey(s Store, recipient string) Store {
	if recipient == "" {
		return s
	}
	return encryptedStore{s, a, recipient}
}

// FindKey returns the public key of the spec that opens the encrypted manifest of a backup, or ErrNoKey.
func (a Access) FindKey(ctx context.Context, s Store, id string) (string, error) {
	for _, k := range a.Spec.BackupKeys {
		if _, err := ReadManifest(ctx, a.WithKey(s, k.Recipient), id); !errors.Is(err, errOtherKey) {
			return k.Recipient, err
		}
	}
	return "", ErrNoKey
}

// identity returns the private key for a public one.
func (a Access) identity(recipient string) (*age.X25519Identity, error) {
	k := a.Spec.KeyOf(recipient)
	if k == nil {
		return nil, errors.New(state.BackupStore{Key: recipient}.DescribeMissingBlock(a.Spec))
	}
	text, err := a.Unseal(k.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.Address, err)
	}
	key, err := age.ParseX25519Identity(text)
	if err != nil || key.Recipient().String() != recipient { // The error might quote the text.
		return nil, fmt.Errorf("the private_key of %s is not that of %s: apply its folder again", k.Address, recipient)
	}
	return key, nil
}

type encryptedStore struct {
	files     Store
	access    Access
	recipient string
}

func (s encryptedStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	key, err := s.access.identity(s.recipient)
	if err != nil {
		return err
	}
	return s.files.Put(ctx, name+encrypted, func(w io.Writer) error { return encrypt(w, key, write) })
}

// encrypt makes a file of age from the output of write.
func encrypt(w io.Writer, key *age.X25519Identity, write func(io.Writer) error) error {
	plain, err := age.Encrypt(w, key.Recipient())
	if err == nil {
		err = write(plain)
	}
	if err != nil {
		return err
	}
	return plain.Close()
}

// Get relies on pipe to prefer the store's error, so an outage is never taken for a truncated file.
func (s encryptedStore) Get(ctx context.Context, name string, w io.Writer) error {
	key, err := s.access.identity(s.recipient)
	if err != nil {
		return err
	}
	name += encrypted
	return pipe(func(w io.Writer) error { return s.files.Get(ctx, name, w) }, func(r io.Reader) error {
		plain, err := age.Decrypt(r, key)
		if errors.As(err, new(*age.NoIdentityMatchError)) {
			return fmt.Errorf("%w: %s: %w", ErrDamaged, name, errOtherKey)
		}
		for buf := make([]byte, ageChunk); err == nil; {
			var n int
			if n, err = plain.Read(buf); n > 0 {
				if _, err := w.Write(buf[:n]); err != nil {
					return err
				}
			}
			if err == io.EOF {
				return nil
			}
		}
		return fmt.Errorf("%w: %s: %.200s", ErrDamaged, name, err)
	})
}

func (s encryptedStore) List(ctx context.Context) (map[string]int64, error) {
	files, err := s.files.List(ctx)
	return Decrypted(files), err
}

func (s encryptedStore) Stat(ctx context.Context, names []string) (map[string]File, error) {
	files, err := statAs(ctx, s.files, names, func(name string) string { return name + encrypted })
	for name, f := range files {
		files[name] = File{plainLength(f.Bytes), f.Modified}
	}
	return files, err
}

func (s encryptedStore) ChecksUploads(ctx context.Context) bool { return s.files.ChecksUploads(ctx) }

func (s encryptedStore) Delete(ctx context.Context, name string) error {
	return s.files.Delete(ctx, name+encrypted)
}

// A file of age with one X25519 recipient has a header and a nonce, and then chunks that each end with a tag.
const ageHead, ageChunk, ageTag = 168 + 16, 64 << 10, 16

// Decrypted returns the plain names and lengths of the encrypted files in a result of Store.List.
func Decrypted(files map[string]int64) map[string]int64 {
	plain := map[string]int64{}
	for name, length := range files {
		if name, ok := strings.CutSuffix(name, encrypted); ok {
			plain[name] = plainLength(length)
		}
	}
	return plain
}

// plainLength returns the length of the content of an encrypted file.
func plainLength(length int64) int64 {
	chunks := (length - ageHead + ageChunk + ageTag - 1) / (ageChunk + ageTag)
	return max(0, length-ageHead-chunks*ageTag)
}
