package property

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestOnlyTheSearchHasFreshCases(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	var runs [2][]int
	for i := range runs {
		Check(t, func(r *rapid.T) { runs[i] = append(runs[i], rapid.Int().Draw(r, "n")) })
	}
	if differ, want := !slices.Equal(runs[0], runs[1]), tier.Reaches(t, tier.All); differ != want {
		t.Errorf("the cases of two runs differ: %t, want %t", differ, want)
	}
}
