package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"

	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/spec"
)

// failingStore ends each read after some bytes.
type failingStore struct {
	backup.Store
	after int
}

func (s failingStore) Get(ctx context.Context, name string, w io.Writer) error {
	var all bytes.Buffer
	_ = s.Store.Get(ctx, name, &all)
	_, _ = w.Write(all.Next(s.after))
	return io.ErrUnexpectedEOF
}

func TestOnlyChangedFilesCountAsDamage(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
	key, _ := age.GenerateX25519Identity()
	//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
	other, _ := age.GenerateX25519Identity()
	public := key.Recipient().String()
	with := func(recipient string, private *age.X25519Identity) backup.Access {
		return backup.Access{Spec: &spec.Spec{BackupKeys: []spec.BackupKey{{Recipient: recipient}}},
			Unseal: func(spec.Secret) (string, error) { return private.String(), nil }}
	}
	files, _ := backup.Folders{Root: dir}.Open(".", false)
	store := with(public, key).WithKey(files, public)
	for _, size := range []int{0, 1, 64<<10 - 1, 64 << 10, 64<<10 + 1, 128 << 10} {
		name, data, read := fmt.Sprint(size), bytes.Repeat([]byte("x"), size), bytes.Buffer{}
		err := store.Put(ctx, name, func(w io.Writer) error { _, err := w.Write(data); return err })
		listed, _ := store.List(ctx)
		if files, _ := store.Stat(ctx, []string{name, "none"}); len(files) != 1 || files[name].Bytes != int64(size) {
			t.Errorf("%d bytes are described as %v", size, files)
		}
		if err = errors.Join(err, store.Get(ctx, name, &read)); err != nil || listed[name] != int64(size) ||
			!bytes.Equal(read.Bytes(), data) {
			t.Fatalf("%d bytes are listed as %d and read as %d: %v", size, listed[name], read.Len(), err)
		}
		path := filepath.Join(dir, name+".age")
		whole, _ := os.ReadFile(path)
		for why, s := range map[string]backup.Store{
			"no key":       with(other.Recipient().String(), other).WithKey(files, public),
			"wrong key":    with(public, other).WithKey(files, public),
			"early outage": with(public, key).WithKey(failingStore{files, 40}, public),
			"late outage":  with(public, key).WithKey(failingStore{files, len(whole) - 1}, public),
		} {
			if err := s.Get(ctx, name, io.Discard); err == nil || errors.Is(err, backup.ErrDamaged) {
				t.Errorf("%s: %v", why, err)
			}
		}
		for _, at := range []int{0, 40, 100, 170, len(whole) - 1} {
			flipped := bytes.Clone(whole)
			flipped[at] ^= 1
			for _, changed := range [][]byte{flipped, whole[:at]} {
				err := errors.Join(os.WriteFile(path, changed, 0o600), store.Get(ctx, name, io.Discard))
				if !errors.Is(err, backup.ErrDamaged) {
					t.Errorf("a change at %d of %d: %v", at, len(whole), err)
				}
			}
		}
	}
}
