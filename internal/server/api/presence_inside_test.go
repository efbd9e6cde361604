package api

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestVisitOutlastsReconnectionsButEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker presenceTracker
		console, alice := consoleKey{"instance.web", "spice"}, consoleUser{"alice", "1"}
		announces := func(when string, want bool) {
			t.Helper()
			if got := tracker.Announce(console, alice); got != want {
				t.Errorf("%s: announced is %v", when, got)
			}
		}
		announces("at first", true)
		leave := tracker.Join(console, alice)
		time.Sleep(2 * presenceLinger)
		announces("while connected", false)
		time.Sleep(2 * presenceLinger)
		leave(nil)
		if got := tracker.Status(console, consoleUser{}); len(got.Others) != 0 {
			t.Errorf("still connected: %v", got.Others)
		}
		announces("after a short break", false)
		time.Sleep(2 * presenceLinger)
		announces("after a long break", true)
	})
}
