package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// spliceSocket copies between rw and a display's unix socket, inside a connection to libvirt.
//
// libvirt's own call for displays passes a file descriptor, which no network carries. It does stream the socket of a
// channel, so a paused connector domain names the display's socket as its channel. libvirtd itself connects to it, and
// the stream outlives the connector, which is destroyed at once.
func (h *host) spliceSocket(ctx context.Context, id, socket string, rw io.ReadWriter) error {
	return h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
		connector, err := h.startConnector(ctx, s, id, socket)
		if err != nil {
			return err
		}
		screen := newStreamWriter(rw, nil)
		screen.onError = func(err error) { s.close(err) }
		ended := make(chan error, 2)
		go func() {
			ended <- s.stream(func(rpc *golibvirt.Libvirt) error {
				return rpc.DomainOpenChannel(connector, golibvirt.OptString{domainxml.ConnectorChannel}, screen, 0)
			})
		}()
		select {
		case err := <-ended:
			return err
		case <-s.conn.StreamOpened():
		}
		// A viewer that doesn't read would hold up the answer on the stream's own connection.
		if err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainDestroy(connector) }); err != nil {
			return err
		}
		go func() { ended <- sendIfViewer(rw, s.conn.SendToStream) }()
		<-ended // libvirt reports a server that hangs up as an error.
		return nil
	})
}

// The first bytes of every VNC and SPICE viewer. Both have the same length.
const (
	vncHello   = "RFB 003."
	spiceHello = "REDQ\x02\x00\x00\x00"
)

// sendIfViewer passes r to send, unless it begins with another protocol. libvirtd connects to the socket as root, and a
// guest that has broken into its QEMU can replace it with a link, for example to libvirtd's own socket.
func sendIfViewer(r io.Reader, send func(io.Reader) error) error {
	hello := make([]byte, len(vncHello))
	if _, err := io.ReadFull(r, hello); err != nil {
		return err
	}
	if string(hello) != vncHello && string(hello) != spiceHello {
		return errors.New("the viewer speaks neither VNC nor SPICE")
	}
	return send(io.MultiReader(bytes.NewReader(hello), r))
}

// startConnector waits for its turn, because libvirt locks a socket for one connector at a time. All connectors of a
// guest have one name, which also leaves only one log file.
func (h *host) startConnector(ctx context.Context, s *session, id, socket string) (golibvirt.Domain, error) {
	platform, err := readProbePlatform(s.rpc)
	if err != nil {
		return golibvirt.Domain{}, err
	}
	text := domainxml.ConnectorXML("np-display-"+id[:8], socket, platform.Arch, platform.Security)
	for deadline := time.Now().Add(h.opts.CallTimeout); ; {
		dom, err := s.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
		taken := reply.HasCode(err, golibvirt.ErrOperationFailed, golibvirt.ErrOperationInvalid)
		if !taken || time.Now().After(deadline) || !pause(ctx, progressInterval/5) {
			return dom, err
		}
	}
}

var errNoVNCSocket = fmt.Errorf("%w: QEMU names no VNC server, or no folder for its socket", hypervisor.ErrAborted)

// addVNCSocket makes a running domain's VNC server listen on a socket in the domain's private folder too, until its
// QEMU ends. QEMU can do that since 7.1. Connected viewers and the domain's XML are not affected.
func (h *host) addVNCSocket(ctx context.Context, dom golibvirt.Domain) (socket string, err error) {
	monitor := storagexml.Monitor(func(command string) (string, error) {
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.QEMUDomainMonitorCommand(dom, command, 0)
		})
	})
	var servers []struct {
		Listeners []struct {
			Family, Host, Service string
			Websocket             bool
		} `json:"server"`
	}
	if err := monitor.Execute(`{"execute":"query-vnc-servers"}`, &servers); err != nil || len(servers) == 0 {
		return "", cmp.Or(err, errNoVNCSocket)
	}
	var addresses []map[string]string
	for _, l := range servers[0].Listeners {
		switch {
		case l.Websocket: // The update leaves those alone.
		case l.Family == "unix":
			return l.Service, nil
		default:
			addresses = append(addresses, map[string]string{"type": "inet", "host": l.Host, "port": l.Service})
		}
	}
	var chardevs []struct{ Label, Filename string }
	if err := monitor.Execute(`{"execute":"query-chardev"}`, &chardevs); err != nil {
		return "", err
	}
	for _, c := range chardevs {
		if file, ok := strings.CutPrefix(c.Filename, "unix:"); ok && c.Label == "charmonitor" {
			socket = path.Join(path.Dir(file), "vnc.sock") // The monitor's socket is in the private folder.
		}
	}
	if socket == "" {
		return "", errNoVNCSocket
	}
	addresses = append(addresses, map[string]string{"type": "unix", "path": socket})
	list, _ := json.Marshal(addresses) // Texts always encode.
	return socket, monitor.Execute(
		fmt.Sprintf(`{"execute":"display-update","arguments":{"type":"vnc","addresses":%s}}`, list), &struct{}{})
}
