package lang

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/planner/placement"
)

func TestSchedulerBlockKnowsThePlannersRules(t *testing.T) {
	sorted := func(lists ...[]string) []string { return slices.Sorted(slices.Values(slices.Concat(lists...))) }
	implicit := []string{"host", "pool", "network", "compatibility", "volume"} // always in force, and never listed
	if diff := cmp.Diff(sorted(placement.FilterNames()), sorted(schedulerFilters, implicit)); diff != "" {
		t.Errorf("schedulerFilters (-planner +language):\n%s", diff)
	}
	if diff := cmp.Diff(sorted(placement.WeigherNames()), sorted(schedulerWeighers)); diff != "" {
		t.Errorf("schedulerWeighers (-planner +language):\n%s", diff)
	}
}
