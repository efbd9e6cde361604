package archive

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
)

// savedRecord gives the same archive each time.
type savedRecord struct {
	archive []byte
	leader  string
	behind  bool
	clock   string
}

func (*savedRecord) State() state.State {
	return state.State{ClusterID: "c1", Desired: &state.Desired{}}
}

func (r *savedRecord) Leader() (string, string) { return r.leader, "" }

func (r *savedRecord) Behind() bool { return r.behind }

func (r *savedRecord) ClockProblem() string { return r.clock }

func (r *savedRecord) Save(_ context.Context, w io.Writer) (cluster.ArchiveInfo, error) {
	_, err := w.Write(r.archive)
	return cluster.ArchiveInfo{}, err
}

func someArchive(t *testing.T) []byte {
	t.Helper()
	node, err := cluster.Open(t.Context(), t.TempDir(), cluster.Options{Create: true, Mode: state.Sim})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var archive bytes.Buffer
	if _, err := node.Save(t.Context(), &archive); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

// Each step is a new run of the server over the same folder. Virtual time begins on 1 January 2000.
func TestArchivesOnSchedule(t *testing.T) {
	whole, conf := someArchive(t), Schedule{Dir: t.TempDir(), Interval: 8 * time.Hour, Keep: 2, KeepDaily: 3}
	others := []string{"19990101T000000Z-a-c2.snapshot", "19990101T000000Z-b-a-c1.snapshot"}
	const ahead = "20500101T000000Z-a-c1.snapshot"
	for _, name := range append(others, ahead, ".next-a-c1.snapshot.partial") {
		if err := os.WriteFile(filepath.Join(conf.Dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	well, kept := savedRecord{whole, "a", false, ""}, "02T16 03T16 04T08 04T16"
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			name     string
			record   savedRecord
			lasts    time.Duration
			want     string
			failures uint64
		}{
			{"first start", well, time.Hour, "01T00", 0},
			{"restart", well, time.Hour, "01T00", 0},
			{"four days", well, 94*time.Hour - time.Second, kept, 0},
			{"no leader", savedRecord{whole, "", false, ""}, time.Minute, kept, 0},
			{"behind", savedRecord{whole, "b", true, ""}, 30 * time.Second, kept, 0},
			{"wrong clock", savedRecord{whole, "b", false, "ahead"}, 30 * time.Second, kept, 0},
			{"cut off", savedRecord{whole[:1000], "a", false, ""}, 57*time.Minute + 31*time.Second, kept, 58},
			{"no leader again", savedRecord{whole, "", false, ""}, 30 * time.Second, kept, 0},
			{"well again", well, time.Hour, "03T16 04T16 05T01", 0},
		} {
			a := &Scheduler{Schedule: conf, record: &step.record, member: "a", log: slog.New(slog.DiscardHandler)}
			ctx, cancel := context.WithTimeout(t.Context(), step.lasts)
			a.Run(ctx)
			cancel()
			want, got := others, []string{}
			for at := range strings.FieldsSeq(step.want) {
				want = append(want, "200001"+at+"0000Z-a-c1.snapshot")
			}
			entries, _ := os.ReadDir(conf.Dir)
			for _, entry := range entries {
				got = append(got, entry.Name())
			}
			if diff := cmp.Diff(append(want, ahead), got); diff != "" || a.failures.Load() != step.failures {
				t.Fatalf("%s: %d failures\n%s", step.name, a.failures.Load(), diff)
			}
		}
	})
}

func TestArchivesOfAnotherScheduleAreSpared(t *testing.T) {
	now := time.Now()
	times := []time.Time{now, now.Add(-day), now.Add(-2 * day)}
	if got := (Schedule{Keep: 1, SpareBefore: times[1].Unix()}).expired(times); len(got) != 1 || got[0] != times[1] {
		t.Errorf("%v have expired", got)
	}
}
