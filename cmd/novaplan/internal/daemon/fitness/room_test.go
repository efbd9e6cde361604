package fitness

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/platform"
)

func TestRoomIsToldBeforeItRunsOut(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	record, archives := &Disk{Holds: "its record", IsVital: true}, &Disk{Holds: "its archives"}
	for i, step := range []struct {
		disk     *Disk
		room     platform.Room
		snapshot int64
		want     string // the beginning of the line; "" for none
	}{
		{record, platform.Room{Size: 4000 * gib, Free: 2 * gib}, mib, ""},
		{record, platform.Room{Size: 40 * gib, Free: 1500 * mib}, mib, "the disk of its record, in /d, has only 1.5 GiB"},
		{record, platform.Room{Size: 40 * gib, Free: 1600 * mib}, mib, "the disk"},
		{record, platform.Room{Size: 40 * gib, Free: 1921 * mib}, mib, ""}, // as advised
		{record, platform.Room{Size: 40 * gib, Free: 1600 * mib}, mib, ""},
		{record, platform.Room{Size: 40 * gib, Free: 1600 * mib}, 600 * mib, "the disk"},
		{record, platform.Room{Size: 300 * mib, Free: 100 * mib}, 0, "the disk"},
		{record, platform.Room{Size: 300 * mib, Free: 60 * mib}, 0, "critical\tthe disk"},
		{record, platform.Room{Size: 40 * gib, Free: 30 * gib, Files: 1e6, FreeFiles: 5000}, 0, "the disk"},
		{record, platform.Room{Size: 40 * gib, Free: 30 * gib, Files: 1e6, FreeFiles: 5}, 0, "critical\tthe disk"},
		{record, platform.Room{}, 0, ""},
		{archives, platform.Room{Size: 100 * mib, Free: 50 * mib}, mib, ""},
		{archives, platform.Room{Size: 100 * mib}, mib, "the disk of its archives"},
	} {
		got := strings.Join(step.disk.Judge("/d", step.room, step.snapshot), "")
		if !strings.HasPrefix(got, step.want) || (got == "") != (step.want == "") {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
