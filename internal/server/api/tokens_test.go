package api_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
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
