package libvirt

import (
	"errors"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestMisleadingComplaintsOfAgentsAreLeftOut(t *testing.T) {
	for words, want := range map[string]error{
		"failed to lookup user 'rooot': Success": hypervisor.ErrNoUser,
		"cannot find 'passwd' program in PATH":   hypervisor.ErrNoChpasswd,
	} {
		err := agentError("ask", "", golibvirt.Error{Code: uint32(golibvirt.ErrInternalError), Message: words})
		if !errors.Is(err, want) || err.Error() != "ask: "+want.Error() {
			t.Errorf("%s: got %v, want %v", words, err, want)
		}
	}
}
