package state

import (
	"strings"
	"testing"
	"time"
)

func TestChoiceOfBackup(t *testing.T) {
	known := map[string]BackupCandidate{
		"own":     {UUID: "u", Places: []string{"nas", "tape"}},
		"newer":   {UUID: "u", Places: []string{"nas"}},
		"broken":  {UUID: "u", Places: []string{"nas"}, Flaw: "it is damaged"},
		"earlier": {UUID: "e", Places: []string{"nas"}},
		"lost":    {UUID: "l", Places: []string{"nas"}, Origin: &BackupOrigin{Fleet: "prod", Cluster: "1"}},
		"twin":    {UUID: "t", Places: []string{"nas"}, Origin: &BackupOrigin{Fleet: "prod", Cluster: "2"}},
		"staging": {UUID: "s", Places: []string{"nas"}, Origin: &BackupOrigin{Fleet: "staging", Cluster: "3"}},
		"unknown": {UUID: "x", Places: []string{"nas"}, Origin: &BackupOrigin{}},
	}
	for _, c := range []struct{ have, uuid, id, place, want string }{ // have is the oldest first
		{"own newer staging lost earlier", "u", "", "", "newer"},
		{"own broken", "u", "", "", "own"},
		{"broken earlier lost", "u", "", "", "refused: it is damaged"},
		{"own newer", "u", "", "tape", "own"},
		{"own newer", "u", "newer", "tape", "refused: there is no backup newer in tape"},
		{"own staging", "u", "", "nas", "own"},
		{"lost own", "u", "", "nas", "refused: 2 fleets"},
		{"earlier staging", "u", "", "", "earlier"},
		{"lost staging", "", "", "nas", "lost"},
		{"lost staging", "u", "", "nas", "lost"},
		{"lost twin", "", "", "nas", "refused: 2 fleets"},
		{"staging", "", "", "nas", "staging"},
		{"staging unknown", "", "", "nas", "refused: 2 fleets"},
		{"staging", "u", "", "nas", "refused: this fleet has no backup"},
		{"own staging", "u", "staging", "", "staging"},
	} {
		var all []BackupCandidate
		for i, id := range strings.Fields(c.have) {
			b := known[id]
			b.ID, b.Instance, b.At = id, "instance.db", time.Unix(int64(i), 0)
			all = append(all, b)
		}
		q := BackupQuery{Fleet: "prod", Instance: "instance.db", UUID: c.uuid, ID: c.id, Place: c.place}
		chosen, _, err := q.Choose(all)
		got := chosen.ID
		if err != nil {
			got = "refused: " + err.Why
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
