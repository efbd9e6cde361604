package presence

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestVisitOutlastsReconnectionsButEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		console, alice := Console{"instance.web", "spice"}, Visitor{"alice", "1"}
		announces := func(when string, want bool) {
			t.Helper()
			if got := tracker.Announce(console, alice); got != want {
				t.Errorf("%s: announced is %v", when, got)
			}
		}
		announces("at first", true)
		leave := tracker.Join(console, alice)
		time.Sleep(2 * linger)
		announces("while connected", false)
		time.Sleep(2 * linger)
		leave(nil)
		if got := tracker.Status(console, Visitor{}); len(got.Others) != 0 {
			t.Errorf("still connected: %v", got.Others)
		}
		announces("after a short break", false)
		time.Sleep(2 * linger)
		announces("after a long break", true)
	})
}
