package libvirt

import (
	"slices"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

func TestJudgeLogin(t *testing.T) {
	ended := func(errno reply.Errno, message string) error {
		return reply.Error{Code: golibvirt.ErrSystemError, Domain: reply.FromRPC, Errno: errno, Message: message}.Pack()
	}
	silent := ended(reply.EIO, "End of file while reading data: : Input/output error")
	banner := ended(reply.EIO, "End of file while reading data: Authorized use only: Input/output error")
	noCommand := ended(reply.EIO, "End of file while reading data: sh: 1: nc: not found: Input/output error")
	refused := ended(reply.ECONNRESET, "Cannot recv data: : Connection reset by peer")
	hangup := reply.Error{Code: golibvirt.ErrInternalError, Domain: reply.FromRPC}.Pack()
	badPath := reply.Error{Code: golibvirt.ErrInternalError, Domain: reply.FromNone}.Pack()
	notOpened := reply.Error{Code: golibvirt.ErrOperationFailed, Domain: reply.FromQEMU}.Pack()
	uris := []string{"qemu://[fd00::2]:7/system?no_verify=1", "qemu://[fd00::2]:7/novaplan-login-check?no_verify=1"}
	for name, c := range map[string]struct {
		results []error
		want    error
	}{
		"logged in":               {[]error{nil}, nil},
		"refused":                 {[]error{refused}, refused},
		"overwritten":             {[]error{silent, badPath}, nil},
		"overwritten by a banner": {[]error{banner, badPath}, nil},
		"overwritten by a hangup": {[]error{hangup, badPath}, nil},
		"overwritten in 7.0":      {[]error{silent, notOpened}, nil},
		"no command in 7.0":       {[]error{notOpened}, notOpened},
		"no command":              {[]error{noCommand, silent}, noCommand},
		"a command that is mute":  {[]error{silent, silent}, silent},
		"a peer that hangs up":    {[]error{hangup, hangup}, hangup},
	} {
		var asked []string
		got := judgeLogin(uris[0], func(uri string) error {
			asked = append(asked, uri)
			return c.results[len(asked)-1]
		})
		if got != c.want || !slices.Equal(asked, uris[:len(c.results)]) {
			t.Errorf("%s: got %v after %q", name, got, asked)
		}
	}

	const session = "qemu+ssh://ann@kvm2/session"
	for _, want := range []error{nil, noCommand} {
		results := []error{noCommand, want}
		got := judgeLogin(session, func(uri string) (result error) {
			if uri != session {
				return badPath // The system's daemon answers.
			}
			result, results = results[0], results[1:]
			return result
		})
		if got != want {
			t.Errorf("a session: got %v, want %v", got, want)
		}
	}
}
