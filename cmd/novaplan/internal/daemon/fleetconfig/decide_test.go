package fleetconfig

import "testing"

func TestDecide(t *testing.T) {
	for name, test := range map[string]struct {
		standing
		want action
	}{
		"the first block":              {standing{file: "a", isFirst: true}, publish},
		"an upgrade of equal files":    {standing{file: "a", record: "a", isFirst: true}, leave},
		"an upgrade of other files":    {standing{file: "b", record: "a", isFirst: true}, leave},
		"a rejoin with an old file":    {standing{file: "a", record: "b", isFirst: true, isAuthor: true}, leave},
		"a restore with an empty file": {standing{record: "a", isFirst: true, isAuthor: true, isAlone: true}, leave},
		"a restore with a block":       {standing{file: "b", record: "a", isFirst: true, isAlone: true}, publish},
		"a restore with a new key": {
			standing{file: "a", record: unreadable, isFirst: true, isAlone: true}, publish,
		},
		"a join with another key":    {standing{file: "a", record: unreadable, isFirst: true}, leave},
		"an edit":                    {standing{file: "b", seen: "a", record: "a"}, publish},
		"an edit of an old file":     {standing{file: "c", seen: "a", record: "b"}, publish},
		"a block added elsewhere":    {standing{file: "b", record: "a"}, publish},
		"a restart with an old file": {standing{file: "a", seen: "a", record: "b", isAlone: true}, leave},
		"a restart after a deletion": {standing{file: "a", seen: "a"}, leave},
		"the author removes it":      {standing{seen: "a", record: "a", isAuthor: true}, remove},
		"a copy is removed":          {standing{seen: "a", record: "a"}, leave},
		"an old block is removed":    {standing{seen: "a", record: "b", isAuthor: true}, leave},
		"a member without blocks":    {standing{record: "a", isAuthor: true}, leave},
	} {
		if got := test.decide(); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
