package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

const testID = "db-20260101T000000Z-abcdefghij"

// saved returns a folder with a backup of one disk, and the disk's file.
func saved(t testing.TB, backing uint64) (string, *state.Backup, []byte, error) {
	file := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(file[1<<19:])
	copy(file, "QFI\xfb\x00\x00\x00\x02")
	binary.BigEndian.PutUint64(file[8:], backing)
	binary.BigEndian.PutUint32(file[20:], 16)
	binary.BigEndian.PutUint64(file[24:], 1<<30)
	dir := t.TempDir()
	b := &state.Backup{ID: testID, Instance: "instance.db", UUID: "u",
		Disks: []state.BackupDisk{{Name: "root", Path: "/a<b>&", Bytes: 1 << 30}}}
	err := saveDisk(t.Context(), folderStore(dir), b, func(w io.Writer) error {
		_, err := w.Write(file)
		return err
	})
	if err == nil {
		err = WriteManifest(t.Context(), folderStore(dir), Manifest{Backup: *b})
	}
	return dir, b, file, err
}

func TestDiskComesBack(t *testing.T) {
	dir, b, want, err := saved(t, 0)
	if err != nil || b.Disks[0].StoredBytes > 600<<10 {
		t.Fatalf("%+v: %v", b, err)
	}
	var got []byte
	err = LoadDisk(t.Context(), folderStore(dir), DiskFilesOf(b)[0], func(r io.Reader) (err error) {
		got, err = io.ReadAll(r)
		return err
	})
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes came back: %v", len(got), err)
	}
	full := errors.New("no space")
	err = LoadDisk(t.Context(), folderStore(dir), DiskFilesOf(b)[0],
		func(io.Reader) error { return full })
	if !errors.Is(err, full) || errors.Is(err, ErrDamaged) {
		t.Errorf("a reader that fails gives %v", err)
	}
	if _, _, _, err := saved(t, 200); !errors.Is(err, ErrDamaged) {
		t.Errorf("a file that names a backing file gives %v", err)
	}
}

func TestDamageIsFound(t *testing.T) {
	for _, name := range []string{prefix + testID + ".0.qcow2.zst", manifestFile(testID)} {
		for how, damage := range map[string]func([]byte) []byte{
			"a bit":    func(b []byte) []byte { b[bytes.IndexByte(b[len(b)/2:], '0')+len(b)/2] ^= 1; return b },
			"cut":      func(b []byte) []byte { return b[:len(b)-9] },
			"appended": func(b []byte) []byte { return append(b, 'x') },
			"empty":    func([]byte) []byte { return nil },
		} {
			dir, b, _, err := saved(t, 0)
			content, readErr := os.ReadFile(filepath.Join(dir, name))
			if err := errors.Join(err, readErr, Verify(t.Context(), folderStore(dir), b),
				os.WriteFile(filepath.Join(dir, name), damage(content), 0o600)); err != nil {
				t.Fatal(err)
			}
			if err := Verify(t.Context(), folderStore(dir), b); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s, %s: %v", name, how, err)
			}
		}
	}
}

func TestFolders(t *testing.T) {
	root, other := t.TempDir(), t.TempDir()
	for _, c := range []struct {
		folders      Folders
		folder, want string // want is "" for a refusal
	}{
		{Folders{}, "a", ""},
		{Folders{Root: root}, "a/b", filepath.Join(root, "a", "b")},
		{Folders{Root: root}, other, ""},
		{Folders{Root: root}, "../" + filepath.Base(other), ""},
		{Folders{Root: filepath.Join(root, "unmounted")}, "a", ""},
		{Folders{Root: root, Anywhere: true}, other, other},
		{Folders{Root: root, Anywhere: true}, filepath.Join(other, "unmounted"), ""},
		{Folders{Root: root, Simulated: true}, "../../mnt", filepath.Join(root, "mnt")},
	} {
		s, err := c.folders.Open(c.folder, true)
		if got, _ := s.(folderStore); string(got) != c.want {
			t.Errorf("%+v opens %s as %q: %v", c.folders, c.folder, got, err)
		}
	}
}

func FuzzManifest(f *testing.F) {
	dir, _, _, err := saved(f, 0)
	text, readErr := os.ReadFile(filepath.Join(dir, manifestFile(testID)))
	if err := errors.Join(err, readErr); err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Fuzz(func(t *testing.T, text []byte) {
		if m, err := parseManifest(text); err == nil && slices.ContainsFunc(FilesOf(&m.Backup), func(name string) bool {
			return !filepath.IsLocal(name)
		}) {
			t.Errorf("the ID %q was accepted", m.Backup.ID)
		}
	})
}

// saveDisk is PutDisk for the only disk of a backup, and reads the file back at once.
func saveDisk(ctx context.Context, s Store, b *state.Backup, read func(io.Writer) error) error {
	f := DiskFilesOf(b)[0]
	readBack, err := PutDisk(ctx, s, &f, read)
	if b.SetParts(0, []state.BackupPart{f.BackupPart}); err != nil {
		return err
	}
	return readBack(ctx, s)
}
