package conformance

import (
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkLoneBackup follows a mark on a disk that no domain has. empty creates a qcow2 volume.
func (s *suite) checkLoneBackup(t *testing.T, empty func(backing string) string) {
	const first = hypervisor.MarkPrefix + "a"
	ctx, disk := t.Context(), empty("")
	of := hypervisor.Owner{UUID: uuid.NewString(), Lone: &hypervisor.Content{Path: disk, Format: "qcow2"}}
	backUp := func(since, mark string, want bool) {
		t.Helper()
		done, err := s.a.BackUpDisks(ctx, of, []hypervisor.DiskCopy{{Path: disk, To: empty(""), Since: since}}, mark, nil)
		if must(t, err); done.Incremental[0] != want {
			t.Errorf("the copy of a lone disk for %s is incremental: %t", mark, !want)
		}
	}
	backUp("", first, false)
	backUp(first, hypervisor.MarkPrefix+"b", true)
	must(t, s.a.DropMarks(ctx, of, []string{first}))
	backUp(first, hypervisor.MarkPrefix+"c", false)
}
