package api_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func TestAnswersAboutOneGuestDoNotGrowWithTheFleet(t *testing.T) {
	var sizes [2][]int
	for i, guests := range []int{4, 60} {
		h := newFixture(t)
		c := h.as(state.Operator)
		h.apply(c, h.encoded(fleet(guests, "")), "r1")
		note := func(answer any, err error) {
			if err != nil {
				t.Fatal(err)
			}
			text, _ := json.Marshal(answer)
			sizes[i] = append(sizes[i], len(text))
		}
		note(c.About("vm-1").Status(t.Context(), wire.StatusRequest{}))
		note(c.About("vm-1").Overview(t.Context(), "", 0))
		note(c.About("vm-1").ListInstances(t.Context(), client.ListQuery{}))
		note(c.Instance(t.Context(), "instance.vm[1]"))
		note(c.Plan(t.Context(), wire.PlanRequest{Options: wire.Options{
			Asks: []wire.Ask{{Action: "reboot", Instance: "instance.vm[1]"}},
		}}))
	}
	for i, small := range sizes[0] {
		if large := sizes[1][i]; large > small+200 { // Figures have more digits, and times vary in length.
			t.Errorf("answer %d has %d bytes among 4 guests, and %d among 60", i, small, large)
		}
	}
}

func TestOverviewOfOneGuestComesAgainOnlyIfItHasChanged(t *testing.T) {
	h := newFixture(t)
	c := h.as(state.Operator)
	h.apply(c, h.encoded(fleet(3, "")), "r1")
	cursor := ""
	check := func(c *client.Client, rows int) {
		t.Helper()
		o, err := c.Overview(t.Context(), cursor, time.Nanosecond)
		if err != nil || len(o.Instances) != rows || o.Full != (rows > 0) {
			t.Fatalf("want %d rows: %+v, %v", rows, o, err)
		}
		cursor = o.Cursor
	}
	check(c.About("vm-1"), 1)
	check(c.About("vm-1"), 0)
	h.apply(c, h.encoded(fleet(4, "")), "r2")
	check(c.About("vm-1"), 1)
	check(c, 4)
}

func TestWordsFindTheirGuestsAsTheFleetChanges(t *testing.T) {
	h := newFixture(t)
	c := h.as(state.Operator)
	check := func(total int, word string, want ...int) {
		t.Helper()
		s, err := c.About(word).Status(t.Context(), wire.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		var got, addresses []string
		for i := range s.Instances {
			got = append(got, s.Instances[i].Address)
		}
		for _, n := range want {
			addresses = append(addresses, fmt.Sprintf("instance.vm[%d]", n))
		}
		if !slices.Equal(got, addresses) || len(got)+s.Omitted != total {
			t.Errorf("%s stands for %v and omits %d, want %v of %d", word, got, s.Omitted, addresses, total)
		}
	}
	h.apply(c, h.encoded(fleet(3, "")), "r1")
	check(3, "vm-1", 1)
	check(3, "vm[1]", 1)
	check(3, "*-[02]", 0, 2)
	check(3, "instance.vm", 0, 1, 2)
	first, _ := h.rec.State().Instances.Get("instance.vm[0]")
	check(3, first.Domain, 0)

	s := fleet(4, "")
	s.Instances[1].Name = "db"
	h.apply(c, h.encoded(s), "r2")
	check(4, "vm-3", 3)
	check(4, "db", 1)
	check(4, "vm-1", 1) // It has booted with that name.
}
