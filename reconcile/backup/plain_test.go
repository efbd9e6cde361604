package backup

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A manifest can have the right checksum of a file that must not be opened.
func TestPlainFileNamesNoOther(t *testing.T) {
	for name, at := range map[string]int{"nothing": 600, "a backing file": 15, "a data file": 79} {
		file, dir, sum := make([]byte, 1000), t.TempDir(), hypervisor.NewSummer()
		copy(file, "QFI\xfb\x00\x00\x00\x03")
		file[23], file[at] = 16, 4
		binary.BigEndian.PutUint64(file[24:], 1<<20)
		_, _ = sum.Write(file)
		b := &state.Backup{ID: testID, Disks: []state.BackupDisk{
			{Bytes: 1 << 20, FileBytes: 1000, Digest: state.PieceDigestPrefix + sum.Finish().Sum},
		}}
		for i, content := range [][]byte{file, file[:999], append(file[:1000:1000], 0), append(file[:999:999], 1)} {
			if err := os.WriteFile(filepath.Join(dir, FileOf(b.PartsOf(0)[0])), content, 0o600); err != nil {
				t.Fatal(err)
			}
			want := ErrDamaged
			if i == 0 && name == "nothing" {
				want = nil
			}
			if err := VerifyDisk(t.Context(), folderStore(dir), DiskFilesOf(b)[0]); !errors.Is(err, want) {
				t.Errorf("content %d, which names %s: %v", i, name, err)
			}
		}
	}
}
