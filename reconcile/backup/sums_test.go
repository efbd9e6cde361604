package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// putSums stores a list of the clusters from 0 on.
func putSums(t *testing.T, sums []hypervisor.ClusterSum) (folderStore, *state.Backup, error) {
	var list SumList
	defer list.Close()
	for n, sum := range sums {
		list.Add(int64(n), sum)
	}
	store, b := folderStore(t.TempDir()), &state.Backup{ID: testID, Disks: make([]state.BackupDisk, 1)}
	parts := b.PartsOf(0)
	err := list.Put(t.Context(), store, &parts[0])
	b.SetParts(0, parts)
	return store, b, err
}

// readSums returns the checksums of a disk with that many clusters.
func readSums(t *testing.T, s Store, b *state.Backup, clusters int) ([]byte, error) {
	sums, err := NewDiskSums(int64(clusters) * hypervisor.ClusterBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer sums.Close()
	all := make([]byte, clusters*sumBytes)
	if err = sums.Apply(t.Context(), s, b.PartsOf(0)[0]); err == nil {
		_, err = sums.ReadAt(all, 0)
	}
	return all, err
}

func TestLongRunsOfSumsComeBack(t *testing.T) {
	sums := make([]hypervisor.ClusterSum, 5*longestRun)
	var want []byte
	for n := range sums {
		if n > 2*longestRun {
			binary.BigEndian.PutUint64(sums[n][:], uint64(n))
		}
		want = append(want, sums[n][:]...)
	}
	store, b, err := putSums(t, sums)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readSums(t, store, b, len(sums)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("other checksums have come back: %v", err)
	}
	if _, err := readSums(t, store, b, len(sums)-1); !errors.Is(err, ErrDamaged) {
		t.Errorf("the list of a larger disk: %v", err)
	}
}

func TestAnyDamageOfAListIsFound(t *testing.T) {
	store, b, err := putSums(t, []hypervisor.ClusterSum{{1}, {}, {2}})
	path := filepath.Join(string(store), SumsFile(b.PartsOf(0)[0]))
	good, readErr := os.ReadFile(path)
	if err = errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	for at := range good {
		flipped := slices.Clone(good)
		flipped[at] ^= 1
		for _, bad := range [][]byte{flipped, good[:at]} {
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := readSums(t, store, b, 8); !errors.Is(err, ErrDamaged) {
				t.Errorf("the list %x: %v", bad, err)
			}
		}
	}
}

func TestNoListIsStoredWithoutATemporaryFile(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing)
	store, b, err := putSums(t, []hypervisor.ClusterSum{{1}, {}})
	files, _ := os.ReadDir(string(store))
	if !errors.Is(err, ErrNoRoomForSums) || len(files) > 0 || b.Disks[0].Sums != "" {
		t.Errorf("the store has %v, and the backup %+v: %v", files, b.Disks, err)
	}
}

func TestManifestOfAMovedDiskHasItsOwnFormat(t *testing.T) {
	dir, b, _, err := saved(t, 0)
	b.Parent, b.Disks[0].Incremental, b.Disks[0].BasePath = b.ID, true, "/old"
	b.ID = "db-20260102T000000Z-abcdefghij"
	err = errors.Join(err, WriteManifest(t.Context(), folderStore(dir), Manifest{Backup: *b}))
	if text, _ := os.ReadFile(filepath.Join(dir, manifestFile(b.ID))); err != nil ||
		!bytes.Contains(text, []byte(`"format": 3`)) {
		t.Errorf("%v: %s", err, text)
	}
}
