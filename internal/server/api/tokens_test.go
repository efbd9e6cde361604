package api_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
)

func TestOlderClientsLeaveTheTokenLifetime(t *testing.T) {
	h := newFixture(t)
	c, all := h.as(state.Admin), wire.Settings{AutoApply: "all", CapCount: 2}
	for i, err := range []error{
		c.SetSettings(t.Context(), wire.Settings{TokenSeconds: new(int64(3600))}),
		c.SetSettings(t.Context(), all),
		c.ReplaceSettings(t.Context(), all, wire.Settings{AutoApply: "none", CapCount: 2}),
	} {
		if err != nil {
			t.Fatal(i, err)
		}
	}
	if got := h.rec.State().Settings; got.TokenLifetime != time.Hour || got.AutoApply != state.ApplyNone {
		t.Errorf("%+v", got)
	}
}

func TestTheTokenLifetimeWaitsForOlderMembers(t *testing.T) {
	h := newFixture(t)
	st := h.rec.State()
	st.Level = state.LevelLifecycle
	h.ports.Record = cluster.NewMemoryFrom(st, time.Now)
	h.server = h.serve(h.ports)
	err := h.as(state.Admin).SetSettings(t.Context(), wire.Settings{TokenSeconds: new(int64(3600))})
	if err == nil || api.AsError(err).Code != api.CodeOldMember || h.ports.Record.State().Index != st.Index {
		t.Errorf("it reached the log, or wasn't refused as too new: %v", err)
	}
}
