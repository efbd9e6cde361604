package hypervisor

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestDifferingPieces(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	sums := func(disk []byte) (all []PieceSum) {
		for n, content := range disk {
			if content%3 != 0 {
				all = append(all, PieceSum{Range{int64(n) * PieceBytes, PieceBytes}, [32]byte{content % 3}})
			}
		}
		return all
	}
	property.Check(t, func(t *rapid.T) {
		disks := rapid.SliceOfN(rapid.Byte(), 12, 12)
		a, b := disks.Draw(t, "a"), disks.Draw(t, "b")
		var want []Range
		for n := range a {
			if a[n]%3 != b[n]%3 {
				want = append(want, Range{int64(n) * PieceBytes, PieceBytes})
			}
		}
		if got := DifferingPieces(sums(a), sums(b)); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
