package scope

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The fleet and two tenants have each used the request ID "deploy". The fleet's moves a guest of stack shop.
func TestSelectForCancel(t *testing.T) {
	var st state.State
	for i, guest := range []spec.Address{"shop/instance.moved", "shop/instance.own", "blog/instance.own"} {
		at, id := time.Unix(int64(i), 0), fmt.Sprint(i+1, "-1")
		st.Requests = st.Requests.With(fmt.Sprintf("%020d", i),
			&state.Request{ID: "deploy", At: at, Index: uint64(i), Tenant: []string{"", "shop", "blog"}[i]})
		st.Operations = st.Operations.With(id, &state.Operation{
			ID: id, Action: state.Migrate, Phase: state.Running, Instance: guest, From: "host.a", To: "host.b",
			Request: "deploy", Approved: at,
		})
	}
	st = st.Reindex()
	for _, c := range []struct {
		scope        Scope
		target, want string
	}{
		{shop, "", "2-1"},
		{shop, "deploy", "2-1"},
		{shop, "instance.own", "2-1"},
		{shop, "host.a", ""},
		{shop, "1-1", "refused"},
		{shop, "instance.moved", "refused"},
		{shop, "3-1", "refused"},
		{Scope{}, "deploy", "1-1"},
		{Scope{Selected: true, Tenant: "blog"}, "deploy", "3-1"},
		{Scope{}, "host.a", "1-1 2-1 3-1"},
	} {
		ids, err := c.scope.SelectForCancel(st, strings.Fields(c.target))
		if err != nil {
			ids = append(ids, "refused")
		}
		if got := strings.Join(ids, " "); got != c.want {
			t.Errorf("%+v cancels %q: got %q (%v), want %q", c.scope, c.target, got, err, c.want)
		}
	}
}
