package dial

import (
	"context"
	"errors"
	"io"
	"net"
	"os/exec"
	"strconv"
)

// ErrNoLoopback means that a transport reaches only the host's libvirtd and none of its other ports.
var ErrNoLoopback = errors.New("the transport can't reach the host's loopback interface")

// Loopback connects to a TCP port on the loopback interface of the host at e. It returns ErrNoLoopback unless the
// transport is unix or ssh.
func Loopback(ctx context.Context, e Endpoint, port int) (net.Conn, error) {
	to := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	switch e.Transport {
	case TransportUnix:
		return new(net.Dialer).DialContext(ctx, "tcp", to)
	case TransportSSH:
		return startProcess(exec.Command("ssh", sshForwardArguments(e, to)...), func(stderr string, err error) error {
			if stderr == "" {
				return io.EOF
			}
			return explainSSH(e, stderr, err)
		})
	}
	return nil, ErrNoLoopback
}
