package attention_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

func TestMarginAndLacks(t *testing.T) {
	voter := attention.Member{ID: "y", IsVoter: true}
	// enroll takes the hours in which servers joined and left; 0 is never.
	enroll := func(f *fleet, hours ...[2]time.Duration) {
		for i, h := range hours {
			e := &state.Enrolled{Since: f.Now.Add(h[0] * time.Hour)}
			if h[1] != 0 {
				e.Ended = f.Now.Add(h[1] * time.Hour)
			}
			f.State.Enrolled = f.State.Enrolled.With(fmt.Sprint(i), e)
		}
	}
	shrunk := [][2]time.Duration{{-9, 0}, {-8, -2}, {-7, -1}}
	for name, c := range map[string]struct {
		change func(*fleet)
		want   string
	}{
		"one":   {func(*fleet) {}, ""},
		"two":   {func(f *fleet) { f.Members = append(f.Members, voter) }, "too_few_servers 5m0s"},
		"three": {func(f *fleet) { f.Members = append(f.Members, voter, voter) }, ""},
		"two and a newcomer": {func(f *fleet) {
			f.Members = append(f.Members, voter, attention.Member{ID: "z"})
		}, ""},
		"two and a join token": {func(f *fleet) {
			f.Members = append(f.Members, voter)
			f.State.JoinTokens = f.State.JoinTokens.With("t", &state.JoinToken{Expires: f.Now.Add(time.Hour)})
		}, "too_few_servers 1h0m0s"},
		"one of three":         {func(f *fleet) { enroll(f, shrunk...) }, "too_few_servers 5m0s"},
		"one of three by hand": {func(f *fleet) { f.Members[0].Expects = 3 }, "too_few_servers 5m0s"},
		"one on purpose":       {func(f *fleet) { enroll(f, shrunk...); f.Members[0].Expects = 1 }, ""},
		"one, replaced twice":  {func(f *fleet) { enroll(f, [][2]time.Duration{{-9, -7}, {-8, -4}, {-5, 0}}...) }, ""},
		"lacks": {func(f *fleet) {
			f.Members[0].Lacks = []attention.Lack{{Topic: "key"}, {Topic: "hosts"}}
		}, "member_unfit 5m0smember_unfit 5m0s"},
	} {
		f, got := newFleet(), ""
		c.change(f)
		for _, item := range attention.Find(f.Input).Items {
			got += fmt.Sprint(item.Kind, " ", item.Delay)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A member that restarts must not have its lacks announced as mended.
func TestLacksOfAnUncheckedMemberAreUndecided(t *testing.T) {
	f, key := newFleet(), attention.Key{Kind: attention.MemberUnfit, Subject: "server x", Detail: "hosts"}
	for _, isChecked := range []bool{false, true} {
		f.Members[0].IsChecked = isChecked
		if attention.Find(f.Input).IsUndecided(key) == isChecked {
			t.Errorf("wrong for a member that is checked: %t", isChecked)
		}
	}
}
