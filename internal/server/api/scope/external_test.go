package scope

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestTenantCannotBringAnswers(t *testing.T) {
	for _, confined := range []bool{false, true} {
		var opts plan.Options
		err := Scope{Tenant: "shop", Confined: confined}.TakeAnswers([]wire.ExternalAnswer{{ID: "made up"}}, &opts)
		if taken := len(opts.Answers.Given) > 0; taken == confined || (err != nil) != confined {
			t.Errorf("confined %t: taken %t, %v", confined, taken, err)
		}
	}
}
