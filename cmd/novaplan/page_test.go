//go:build linux && !race

package main

import (
	"testing"

	"github.com/novaplan/novaplan/internal/browsertest"
)

// TestPage uses the web page in Chromium. The scripts start servers with simulated hosts themselves, from the novaplan
// that TestMain puts on the PATH, because they also stop them.
func TestPage(t *testing.T) {
	for _, name := range []string{"access", "signon", "tasks", "stacks", "maintenance", "guests", "scale"} {
		t.Run(name, func(t *testing.T) { browsertest.Run(t, "page/"+name+".js") })
	}
}
