package libvirt

import (
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

func TestJudgeLogin(t *testing.T) {
	ended := func(errno reply.Errno, message string) error {
		return reply.Error{Code: golibvirt.ErrSystemError, Domain: reply.FromRPC, Errno: errno, Message: message}.Pack()
	}
	silent := ended(reply.EIO, "End of file while reading data: : Input/output error")
	noCommand := ended(reply.EIO, "End of file while reading data: sh: 1: nc: not found: Input/output error")
	refused := ended(reply.ECONNRESET, "Cannot recv data: : Connection reset by peer")
	for name, c := range map[string]struct {
		results []error
		want    error
	}{
		"overwritten once":   {[]error{silent, nil}, nil},
		"always overwritten": {[]error{silent, silent, silent, silent}, nil},
		"refused silently":   {[]error{silent, refused}, refused},
		"no command":         {[]error{silent, noCommand, noCommand, silent}, noCommand},
	} {
		tries := 0
		got := judgeLogin(func() error { tries++; return c.results[tries-1] })
		if got != c.want || tries != len(c.results) {
			t.Errorf("%s: got %v after %d tries", name, got, tries)
		}
	}
}
