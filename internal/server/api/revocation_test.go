package api_test

import (
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func TestARevocationFollowsCertificatesAndPeople(t *testing.T) {
	h := newFixture(t)
	for _, token := range []state.CreateToken{
		{ID: "aa", By: "certificate ann"},
		{ID: "bb", By: "token a (np_aa)"},
		{ID: "cc", By: "join token forgotten, made by token b (np_bb)"},
		{ID: "dd", By: "token like b (np_bb) (np_99)"},
		{ID: "ee", Name: "eve", Person: "e", Expires: time.Now().Add(time.Hour)},
		{ID: "ff", By: "person eve (np_earlier)"},
	} {
		token.Role, token.Hash = state.Admin, make([]byte, sha256.Size)
		h.propose(state.Command{CreateToken: &token})
	}
	want := func(ended, remaining string) func(*wire.Revoked, error) {
		ids := func(all []wire.Credential) (text string) {
			for _, c := range all {
				text += " " + c.ID
			}
			return strings.TrimSpace(text)
		}
		return func(got *wire.Revoked, err error) {
			t.Helper()
			if err != nil || ids(got.Ended) != ended || ids(got.Remaining) != remaining {
				t.Errorf("got %+v, %v; want %q ended and %q remaining", got, err, ended, remaining)
			}
		}
	}
	r, ann := client.Revoker{Client: h.as(state.Admin)}, wire.Revocation{Serial: "a1", Name: "ann"}
	want("", "aa bb cc")(r.Certificate(t.Context(), ann))
	want("", "cc")(r.Token(t.Context(), "bb"))
	r.Derived = true
	want("aa cc", "")(r.Certificate(t.Context(), ann))
	want("", "")(r.Certificate(t.Context(), ann))
	want("ff", "")(r.Token(t.Context(), "ee"))
}
