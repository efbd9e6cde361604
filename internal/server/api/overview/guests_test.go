package overview

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner"
)

func TestOneGuestIsAskedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c GuestCache
		var asked []string
		get := func(uuid string) int {
			defer synctest.Wait()
			return len(c.Get(uuid, func() map[string][]planner.GuestAddress {
				asked = append(asked, uuid)
				return map[string][]planner.GuestAddress{"a": make([]planner.GuestAddress, len(asked))}
			})["a"])
		}
		got := []int{get("a"), get("a"), get(""), get("a"), get("b")}
		time.Sleep(guestInterval)
		got = append(got, get("a"), get("a"))
		if !slices.Equal(asked, []string{"a", "", "a"}) || !slices.Equal(got, []int{0, 1, 0, 2, 2, 2, 3}) {
			t.Errorf("the queries were for %q, and the answers those of the queries %v", asked, got)
		}
	})
}
