//go:build linux && !race

package main

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/browsertest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestPage uses the web page in Chromium. The scripts start servers with simulated hosts themselves, from the novaplan
// that TestMain puts on the PATH, because they also stop them.
func TestPage(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	for _, name := range []string{"maintenance", "access", "guests"} {
		t.Run(name, func(t *testing.T) {
			tier.Of(t, tier.CI) // A resumed run repeats only those that have failed.
			browsertest.Run(t, "page/"+name+".js")
		})
	}
	for _, name := range []string{"signon", "stacks", "snapshots", "lists", "tasks", "counts", "folder", "scale"} {
		t.Run(name, func(t *testing.T) {
			tier.Of(t, tier.All)
			browsertest.Run(t, "page/"+name+".js")
		})
	}
}
