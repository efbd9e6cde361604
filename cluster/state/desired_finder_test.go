package state

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

func TestTheFinderAgreesWithTheIndex(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	address := rapid.Map(rapid.IntRange(0, 9), func(i int) spec.Address {
		return spec.Address(fmt.Sprint("instance.i", i))
	})
	property.Check(t, func(r *rapid.T) {
		s := &spec.Spec{}
		for _, a := range rapid.SliceOfN(address, 0, 6).Draw(r, "blocks") {
			s.Instances = append(s.Instances, spec.Instance{Address: a})
		}
		d := NewDesired(s)
		blocks := d.NewInstanceFinder()
		for _, a := range rapid.SliceOf(address).Draw(r, "asked") {
			block, at := blocks.Find(a)
			if block != d.Index.Instances[a] || (block == nil) != (at < 0) || block != nil && block != &s.Instances[at] {
				r.Fatalf("%s: %v at %d", a, block, at)
			}
		}
	})
}
