package auth

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestClustersHaveTheirOwnCookies(t *testing.T) {
	for _, console := range []state.ConsoleScope{{}, {Address: "instance.web", Kind: "vnc"}} {
		if name := cookieName("one", console); name == cookieName("two", console) {
			t.Errorf("both clusters use %s", name)
		}
	}
}
