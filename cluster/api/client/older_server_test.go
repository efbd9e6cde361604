package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

type handlerTransport struct{ http.HandlerFunc }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

// TestRefusalsOfOlderServers has the words of released servers.
func TestRefusalsOfOlderServers(t *testing.T) {
	invalid := func(line string) wire.Error {
		return wire.Error{Code: wire.CodeInvalid, Message: "validation failed", Detail: []string{line}}
	}
	for _, c := range []struct {
		refusal wire.Error
		unknown string // "" if it has another cause
	}{
		{wire.Error{Code: wire.CodeNotFound, Message: "there is no POST /v1/plan; see /openapi.json"}, "POST /v1/plan"},
		{wire.Error{Code: wire.CodeWrongMethod, Message: "/v1/plan takes GET, not POST"}, "POST /v1/plan"},
		{invalid(`body.options.fresh: there is no such field: did you mean "flesh"?`), "options.fresh"},
		{invalid("query.since: there is no such parameter"), "since"},
		{invalid(`body.spec: there is no field "instances.colour"`), "instances.colour"},
		{invalid("body.base: is missing"), ""},
		{wire.Error{Code: wire.CodeNotFound, Message: "there is no instance.web"}, ""},
	} {
		client := New(nil)
		client.http.Transport = handlerTransport{func(w http.ResponseWriter, r *http.Request) {
			var answer any = wire.Members{Members: []wire.Member{
				{ID: "alpha", Version: "new", Level: 13}, {ID: "beta", Version: "old", Level: 12}, {ID: "silent"},
			}}
			if r.URL.Path != "/v1/members" {
				w.WriteHeader(http.StatusBadRequest)
				answer = wire.ProblemOf(&c.refusal, http.StatusBadRequest, "")
			}
			_ = json.NewEncoder(w).Encode(answer)
		}}
		_, err := client.Plan(context.Background(), wire.PlanRequest{})
		switch e, ok := errors.AsType[*wire.Error](err); {
		case !ok, c.unknown == "" && e.Code != c.refusal.Code:
			t.Errorf("%+v became %#v", c.refusal, err)
		case c.unknown != "" && (e.Code != wire.CodeOldMember || !strings.HasSuffix(e.Message, " "+c.unknown) ||
			!strings.HasPrefix(e.Detail[0], "Upgrade beta (novaplan old) to")):
			t.Errorf("%+v became %+v", c.refusal, *e)
		}
	}
}
