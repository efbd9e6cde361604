package progress_test

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/progress"
)

func TestStalls(t *testing.T) {
	for name, c := range map[string]struct {
		at   func(second int64) (done, remaining int64)
		want string
	}{
		"slow":              {func(s int64) (int64, int64) { return s, 4<<40 - s }, ""},
		"complete":          {func(s int64) (int64, int64) { return min(s, 9), 9 - min(s, 9) }, ""},
		"prepared at first": {func(s int64) (int64, int64) { return max(0, s-9), 1 + min(max(0, s-9), 1)*(9000-s) }, ""},
		"full pool":         {func(s int64) (int64, int64) { return min(s, 9), 99 - min(s, 9) }, "no data moves"},
		"never catches up":  {func(s int64) (int64, int64) { return 100 * s, 50 + s%7 }, "writes as fast"},
	} {
		feed, said := progress.NewFeed(), []planner.Progress(nil)
		for s := range int64(3600) {
			p := planner.Progress{At: time.Unix(s, 0), Step: "copying"}
			p.Done, p.Remaining = c.at(s)
			p.Total = p.Done + p.Remaining
			feed.Send(p)
			said = append(said, feed.TakeStalls(p.At)...)
		}
		if len(said) != min(len(c.want), 1) || len(said) == 1 && !strings.Contains(said[0].Message, c.want) {
			t.Errorf("%s: %d warnings, want %q", name, len(said), c.want)
		}
	}
}
