package alike

import (
	"slices"
	"testing"
)

func TestFoldNamesOnlyOtherSubjects(t *testing.T) {
	db, web := Line{"instance.db", "start instance.db"}, Line{"instance.web[0]", "start 'instance.web[0]'"}
	for want, lines := range map[string][]Line{
		"start instance.db (1 of 2 alike)":                       {db, db},
		"start instance.db (1 of 3 alike; also instance.web[0])": {db, db, web},
	} {
		if got := Fold(lines); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
