package kvmprobe

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestJudge(t *testing.T) {
	quick, slow := Outcome{CPUTime: 100 * time.Millisecond}, Outcome{CPUTime: 4 * time.Second}
	crash := Outcome{Fault: "crashes"}
	for name, c := range map[string]struct {
		runs                 []Outcome
		faulty, inconclusive bool
	}{
		"works":           {runs: []Outcome{quick}},
		"after another":   {runs: []Outcome{{Busy: true}, quick}},
		"a passing fault": {runs: []Outcome{crash, quick, quick}},
		"a slow host":     {runs: []Outcome{slow, {CPUTime: time.Second}, slow}},
		"interprets":      {runs: []Outcome{slow, quick, slow}, faulty: true},
		"crashes":         {runs: []Outcome{crash, quick, crash}, faulty: true},
		"no guest runs":   {runs: []Outcome{crash, crash}, inconclusive: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			fault, err := Judge(t.Context(), func(_ string, budget time.Duration) (Outcome, error) {
				got := c.runs[0]
				if c.runs = c.runs[1:]; got.CPUTime > budget {
					got.Fault = "is slow"
				}
				return got, nil
			})
			if (fault != "") != c.faulty || (err != nil) != c.inconclusive || len(c.runs) > 0 {
				t.Errorf("%s: got %q, %v with %d runs left", name, fault, err, len(c.runs))
			}
		})
	}
}
