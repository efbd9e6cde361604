package tend_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/backup/tend"
)

// countedStores counts the calls to stores, and refuses to list any.
type countedStores struct {
	tend.Stores
	stats, reads int
}

func (c *countedStores) Open(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	store, err := c.Stores.Open(ctx, where, write)
	return countedStore{store, c}, err
}

type countedStore struct {
	backup.Store
	count *countedStores
}

func (countedStore) List(context.Context) (map[string]int64, error) {
	return nil, errors.New("only a scan may list a store")
}

func (s countedStore) Stat(ctx context.Context, names []string) (map[string]backup.File, error) {
	s.count.stats++
	return s.Store.Stat(ctx, names)
}

func (s countedStore) Get(ctx context.Context, name string, w io.Writer) error {
	s.count.reads++
	return s.Store.Get(ctx, name, w)
}

// chainOf records a chain whose files are as old as their backups, and returns it, the newest first.
func (s *site) chainOf(length int) (chain []*state.Backup) {
	var b *state.Backup
	for range length {
		b = s.write("ours", b)
		b.Checked = b.At
		for _, name := range backup.FilesOf(b) {
			s.must(os.Chtimes(filepath.Join(s.folders.Root, daily.Folder, name), b.At, b.At))
		}
		s.must(s.CommitBackups(s.t.Context(), &state.BackupNews{Put: []state.Backup{*b}}))
	}
	chain, _ = s.State().Chain(s.entry(b))
	return chain
}

func TestLongChainCostsOneLookAndOneRead(t *testing.T) {
	s := newSite(t)
	chain, count := s.chainOf(6), &countedStores{Stores: s}
	s.Stores = count
	findFlaws := func() (flaws string) {
		inspector := s.NewInspector()
		for _, b := range chain {
			flaw, err := inspector.FindFlaw(t.Context(), b)
			s.must(err)
			flaws += flaw
		}
		return flaws
	}
	if flaws := findFlaws(); flaws != "" || count.stats != 1 || count.reads != 1 {
		t.Errorf("%d looks and %d reads find %q", count.stats, count.reads, flaws)
	}
	s.must(os.WriteFile(filepath.Join(s.folders.Root, daily.Folder, backup.FilesOf(chain[3])[0]), []byte("{"), 0o600))
	if findFlaws() == "" || s.entry(chain[3]).Damage == "" {
		t.Error("a changed manifest goes unnoticed")
	}
}

func TestDecayedManifestDisplacesNoBackup(t *testing.T) {
	s := newSite(t)
	old, chain := s.chainOf(1)[0], s.chainOf(2)
	manifest := filepath.Join(s.folders.Root, daily.Folder, backup.FilesOf(chain[1])[0])
	s.must(errors.Join(os.WriteFile(manifest, []byte("{"), 0o600), os.Chtimes(manifest, time.Time{}, chain[1].At)))
	s.must(s.Prune(t.Context(), chain[0]))
	s.wantRecorded(old, chain[1], chain[0])
}

func TestNightListsNoStore(t *testing.T) {
	s := newSite(t)
	s.Stores, s.CopyTo = &countedStores{Stores: s}, state.BackupStore{Bucket: bucket.URL(), Managed: true}
	var made []*state.Backup
	for range 3 {
		s.must(s.CheckMounted(t.Context(), daily, &state.Instance{Address: "instance.db", UUID: "u"}))
		b := s.backUp(nil)
		s.must(s.CopyOffsite(t.Context(), b))
		s.must(s.Prune(t.Context(), s.entry(b)))
		s.must(s.Verify(t.Context(), ids(b)))
		made = append(made, b)
	}
	s.wantStored(daily, made[1:]...)
	s.wantStored(s.CopyTo, made[1:]...)
}

func TestScanFollowsBackupsIntoASubfolder(t *testing.T) {
	const name = "np-backup-db-0123abcd"
	s := newSite(t)
	known, unknown := s.backUp(nil), s.write("ours", nil)
	top := filepath.Join(s.folders.Root, daily.Folder)
	s.must(os.Mkdir(filepath.Join(top, name), 0o700))
	for _, file := range append(backup.FilesOf(known), backup.FilesOf(unknown)...) {
		s.must(os.Rename(filepath.Join(top, file), filepath.Join(top, name, file)))
	}
	s.must(s.Scan(t.Context(), daily))
	for _, b := range []*state.Backup{known, unknown} {
		if now := s.entry(b); now == nil || now.Damage != "" || now.Store.Dir != name {
			t.Fatalf("the record has %+v", now)
		}
	}
	s.must(s.Verify(t.Context(), ids(known, unknown)))
	s.must(s.Discard(t.Context(), ids(known, unknown)))
	if left, err := os.ReadDir(top); len(left) > 0 || err != nil {
		t.Errorf("%v is left: %v", left, err)
	}
}
