package attention

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// addTasks lists the background tasks that keep failing or hang.
func (f *finder) addTasks() {
	for _, m := range f.Members {
		if !slices.ContainsFunc(f.Tasks, func(t wire.Task) bool { return t.Member == m.ID }) {
			f.leaveUndecided(spec.Address("server "+m.ID), TaskFailing)
		}
	}
	for i := range f.Tasks {
		t, subject := &f.Tasks[i], "controller"
		if t.Member != "" {
			subject = "server " + t.Member
		}
		key, name := keyOf(TaskFailing, subject, t.Name), "its task "+t.Name+", which "+t.About+","
		const seeAll = "; `novaplan operator tasks` lists all tasks"
		switch {
		case t.Hanging:
			f.add(key, name+" has made no progress for over half an hour",
				"look for a disk, mount or host that hangs, and if there is none, restart it"+seeAll)
		case t.Failing:
			f.add(key, name+" keeps failing: "+strings.TrimSpace(t.LastError),
				cmp.Or(adviseOnFullDisk(t.LastError), t.Advice, "mend what the error names")+seeAll)
		case t.Failures > 0: // After a restart, it takes a while to count as failing again.
			f.undecided[key] = true
		}
	}
}

// adviseOnFullDisk returns the remedy for the text of an error that comes from a full disk, and "" for any other.
func adviseOnFullDisk(problem string) string {
	text := strings.ToLower(problem)
	if strings.Contains(text, "no space left on device") || strings.Contains(text, "disk quota exceeded") {
		return "enlarge the disk that is full, or delete other files there"
	}
	return ""
}
