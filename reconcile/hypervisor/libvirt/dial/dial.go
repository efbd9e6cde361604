package dial

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// systemSockets are the sockets of libvirtd or virtproxyd, and of virtqemud, in the order they are tried.
var systemSockets = []string{"/run/libvirt/libvirt-sock", "/run/libvirt/virtqemud-sock"}

// Libvirtd opens a connection to the libvirtd at e. ctx applies only to connecting.
func Libvirtd(ctx context.Context, e Endpoint) (net.Conn, error) {
	switch e.Transport {
	case TransportSSH:
		return dialSSH(e)
	case TransportTLS:
		return dialTLS(ctx, e)
	case TransportTCP:
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", e.address())
		if err != nil {
			return nil, explainTCP(err, e)
		}
		return conn, nil
	default:
		conn, err := dialUnix(ctx, e.sockets())
		if err != nil && e.Socket == "" { // The host is this machine.
			err = spoken(err)
		}
		return conn, err
	}
}

// spoken marks a failure that shows life at the host's address.
func spoken(err error) error { return hypervisor.WithSpeaker(err, hypervisor.SpeakerAddress) }

// sockets returns the paths at which the host's daemon may listen.
func (e Endpoint) sockets() []string {
	if e.Socket != "" {
		return []string{e.Socket}
	}
	const storageSocket = "/run/libvirt/virtstoraged-sock"
	switch {
	case !strings.HasPrefix(e.Remote, storageScheme):
		return systemSockets
	case e.Netcat: // It takes the last one that exists.
		return []string{systemSockets[0], storageSocket}
	}
	return []string{storageSocket, systemSockets[0]}
}

// dialUnix connects to the first socket that accepts. A host that has switched to modular daemons may still have
// libvirtd's dead socket. If none accepts, the error is that of the last socket that exists.
func dialUnix(ctx context.Context, sockets []string) (net.Conn, error) {
	var failure error
	for _, path := range sockets {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		switch {
		case err == nil:
			return conn, nil
		case platform.IsErrno(err, syscall.ECONNREFUSED):
			failure = explainUnix(err, path)
		case !errors.Is(err, fs.ErrNotExist):
			return nil, explainUnix(err, path)
		case failure == nil:
			failure = explainUnix(err, strings.Join(sockets, " or "))
		}
	}
	return nil, failure
}

func explainUnix(err error, path string) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("neither libvirtd nor virtqemud listens on %s: is it installed and started? (%w)", path, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("not allowed to use %s: add yourself to the group libvirt and log in again (%w)", path, err)
	case platform.IsErrno(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%s is left over from a daemon that ended: start libvirtd or virtqemud (%w)", path, err)
	}
	return err
}

// explainTCP turns a TCP dial error into advice for the user.
func explainTCP(err error, e Endpoint) error {
	var name *net.DNSError
	var timeout net.Error
	switch {
	case errors.As(err, &name):
		return &Error{fmt.Sprintf("the name %s can't be resolved", name.Name), err}
	case platform.IsErrno(err, syscall.ECONNREFUSED):
		return &Error{
			fmt.Sprintf("nothing listens on %s: start libvirtd-tcp.socket or libvirtd-tls.socket on the host "+
				"(with modular daemons, virtproxyd-tcp.socket or virtproxyd-tls.socket), or use qemu+ssh", e.address()),
			spoken(err),
		}
	case platform.IsErrno(err, syscall.EHOSTUNREACH), platform.IsErrno(err, syscall.ENETUNREACH):
		return &Error{fmt.Sprintf("no way to %s: is the host up, and on this network?", e.address()), err}
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return &Error{fmt.Sprintf("%s is silent: is the host up, and does a firewall let us in?", e.address()), err}
	}
	return err
}

// Error is a failure to connect, described for the user. The underlying error is available for errors.Is and
// errors.As, but isn't printed.
type Error struct {
	Message string
	Err     error
}

// Error returns the description.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

var errSilent = errors.New("nothing answers ssh")

// IsSilence reports whether a connection failed because nothing answered at the host's address, and not because this
// machine couldn't ask.
func IsSilence(err error) bool {
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		return false
	}
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout() || platform.IsErrno(err, syscall.EHOSTUNREACH) || errors.Is(err, errSilent)
}
