package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
)

// mixedVersionMembers are members of several versions.
type mixedVersionMembers struct {
	fakeMembers
	list []wire.Member
}

func (m *mixedVersionMembers) Members(context.Context) ([]wire.Member, error) { return m.list, nil }

// TestOldMembersAreNamed: what not every member knows has a code of its own, and who asks hears where to install what.
func TestOldMembersAreNamed(t *testing.T) {
	member := func(id string, level uint32) wire.Member {
		return wire.Member{ID: id, Level: level, Version: fmt.Sprintf("0.%d", level)}
	}
	h := newFixture(t)
	st := h.rec.State()
	st.Level = state.LevelMain
	h.ports.Record = cluster.NewMemoryFrom(st, time.Now)
	for name, test := range map[string]struct {
		list []wire.Member
		want []string
	}{
		"an old one": {[]wire.Member{member("alpha", state.Level), member("beta", state.LevelMain)},
			[]string{
				"Too old: beta (novaplan 0.1, level 1). Install the novaplan of the others there, and try again.",
			}},
		"a silent one": {[]wire.Member{member("alpha", state.Level), member("beta", 0)},
			[]string{
				"Not heard from: beta. Their feature levels must be known first: start them, or remove them for good.",
			}},
		"none": {[]wire.Member{member("alpha", state.Level)},
			[]string{"All members support it by now: try again in a moment."}},
	} {
		t.Run(name, func(t *testing.T) {
			h.ports.Members = &mixedVersionMembers{
				list: test.list, fakeMembers: fakeMembers{
					fails: fmt.Errorf("restore: %w: the record is at level 1", cluster.ErrLevel),
				},
			}
			h.server = h.serve(h.ports)
			c := h.as(state.Admin)
			for what, err := range map[string]error{
				"settings":             c.SetSettings(t.Context(), wire.Settings{}),
				"restore":              c.RestoreSnapshot(t.Context(), []byte("archive")),
				"revoke a token":       c.RevokeToken(t.Context(), "a"),
				"revoke a certificate": c.RevokeCertificate(t.Context(), wire.Revocation{Serial: "a"}),
			} {
				e := new(wire.Error)
				if !errors.As(err, &e) || e.Code != api.CodeOldMember || e.Message == "" {
					t.Errorf("%s: %v", what, err)
					continue
				}
				if diff := cmp.Diff(test.want, e.Detail); diff != "" {
					t.Errorf("%s (-want +got):\n%s", what, diff)
				}
			}
			if status, body := h.raw(state.Admin, http.MethodDelete, "/v1/tokens/a", nil,
				nil); status != http.StatusConflict {
				t.Errorf("%d %s", status, body)
			}
		})
	}
}

func TestCancelAndResolveNeedTheirLevel(t *testing.T) {
	h := newFixture(t)
	wanted := fleet(1, "")
	h.apply(h.as(state.Admin), h.encoded(wanted), "first")
	st := h.rec.State()
	st.Level = state.LevelTeams
	h.ports.Record = cluster.NewMemoryFrom(st, time.Now)
	h.server = h.serve(h.ports)
	c, req := h.as(state.Admin), wire.ResolveRequest{Address: string(wanted.Instances[0].Address)}
	all, err := c.Resolve(t.Context(), req) // The copies are shown at any level.
	if err != nil {
		t.Fatal(err)
	}
	req.Keep, req.Digest = all.Copies[0].Name, all.Digest
	_, resolveErr := c.Resolve(t.Context(), req)
	_, cancelErr := c.CancelOperations(t.Context(), wire.CancelOperationsRequest{All: true})
	for what, err := range map[string]error{"resolve": resolveErr, "cancel": cancelErr} {
		if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != api.CodeOldMember {
			t.Errorf("%s: %v", what, err)
		}
	}
}
