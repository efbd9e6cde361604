package api

import (
	"context"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/internal/scope"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

func TestTenantCannotBringAnswers(t *testing.T) {
	for _, confined := range []bool{false, true} {
		ctx := context.WithValue(t.Context(), callKey{}, &call{scope: scope.Scope{Tenant: "shop", Confined: confined}})
		var opts planner.Options
		err := takeAnswers(ctx, []wire.ExternalAnswer{{ID: "made up"}}, &opts)
		if taken := len(opts.Answers.Given) > 0; taken == confined || (err != nil) != confined {
			t.Errorf("confined %t: taken %t, %v", confined, taken, err)
		}
	}
}
