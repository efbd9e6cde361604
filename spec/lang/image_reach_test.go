package lang

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// Every supported image property states when a change to it takes effect.
func TestEachImagePropertyReachesSomething(t *testing.T) {
	for name := range imageProperties {
		if spec.PropertyReach(name) == spec.ReachNothing {
			t.Errorf("nothing is known of what a change of %s does to guests that there are", name)
		}
	}
}
