package api_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// mixedVersionMembers are members of several versions.
type mixedVersionMembers struct {
	fakeMembers
	list []wire.Member
}

func (m *mixedVersionMembers) Members(context.Context) ([]wire.Member, error) { return m.list, nil }

// A record that is older than the previous release is neither read nor changed, and an admin can get out of that.
func TestRecordBelowTheFloorNamesWhatToUpgrade(t *testing.T) {
	st := newFixture(t).rec.State()
	st.Level, st.Tokens = state.Floor-1, state.Map[*state.Token]{}
	h := newFixtureOn(t, cluster.NewMemoryFrom(st, time.Now), sim.New(sim.Options{}))
	member := func(id string, level uint32) wire.Member {
		return wire.Member{ID: id, Level: level, Version: fmt.Sprint("v", state.Level-level)}
	}
	for want, list := range map[string][]wire.Member{
		"Upgrade gamma (novaplan v2).": {
			member("alpha", state.Level), member("beta", state.Floor), member("gamma", state.Floor-1),
		},
		"Not heard from: beta.": {member("alpha", state.Level), member("beta", 0)},
		"try again":             {member("alpha", state.Level)},
	} {
		h.ports.Members = &mixedVersionMembers{list: list}
		h.server = h.serve(h.ports)
		c, before := h.as(state.Admin), h.rec.State().Settings
		_, readErr := c.Status(t.Context(), wire.StatusRequest{})
		for _, err := range []error{readErr, c.SetSettings(t.Context(), wire.Settings{AutoApply: "none"})} {
			if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != wire.CodeOldMember ||
				!strings.Contains(strings.Join(e.Detail, " "), want) || !h.rec.State().Settings.Same(before) {
				t.Errorf("want %q, got %#v", want, err)
			}
		}
		if _, err := c.Members(t.Context()); err != nil {
			t.Error(err)
		}
		if err := c.RemoveMember(t.Context(), "beta"); err != nil {
			t.Error(err)
		}
	}
}
