package libvirt

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestJudgeKVM(t *testing.T) {
	quick, slow := testGuestOutcome{cpuTime: 100 * time.Millisecond}, testGuestOutcome{cpuTime: 4 * time.Second}
	crash := testGuestOutcome{fault: "crashes"}
	for name, c := range map[string]struct {
		runs                 []testGuestOutcome
		faulty, inconclusive bool
	}{
		"works":           {runs: []testGuestOutcome{quick}},
		"after another":   {runs: []testGuestOutcome{{busy: true}, quick}},
		"a passing fault": {runs: []testGuestOutcome{crash, quick, quick}},
		"a slow host":     {runs: []testGuestOutcome{slow, {cpuTime: time.Second}, slow}},
		"interprets":      {runs: []testGuestOutcome{slow, quick, slow}, faulty: true},
		"crashes":         {runs: []testGuestOutcome{crash, quick, crash}, faulty: true},
		"no guest runs":   {runs: []testGuestOutcome{crash, crash}, inconclusive: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			fault, err := judgeKVM(t.Context(), func(_ string, budget time.Duration) (testGuestOutcome, error) {
				got := c.runs[0]
				c.runs = c.runs[1:]
				if got.cpuTime > budget {
					got.fault = "is slow"
				}
				return got, nil
			})
			if (fault != "") != c.faulty || (err != nil) != c.inconclusive || len(c.runs) > 0 {
				t.Errorf("%s: got %q, %v with %d runs left", name, fault, err, len(c.runs))
			}
		})
	}
}
