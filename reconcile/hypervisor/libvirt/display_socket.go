package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// spliceSocket copies between a viewer and a display's unix socket.
func (h *host) spliceSocket(ctx context.Context, id, socket string, rw io.ReadWriter) error {
	return h.tunnel(ctx, id, socket, newStreamWriter(rw, nil), func(s *session) error {
		return sendIfViewer(rw, s.conn.SendToStream)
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

var errNoVNCSocket = fmt.Errorf("%w: QEMU names no VNC server", hypervisor.ErrAborted)

// addVNCSocket makes a running domain's VNC server listen on a socket in the domain's private folder too, until its
// QEMU ends. QEMU can do that since 7.1. Connected viewers and the domain's XML are not affected.
func (h *host) addVNCSocket(ctx context.Context, dom golibvirt.Domain) (socket string, err error) {
	monitor := h.monitor(ctx, dom)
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
	if socket, err = h.privateSocket(ctx, dom, "vnc.sock"); err != nil {
		return "", err
	}
	addresses = append(addresses, map[string]string{"type": "unix", "path": socket})
	list, _ := json.Marshal(addresses) // Texts always encode.
	return socket, monitor.Execute(
		fmt.Sprintf(`{"execute":"display-update","arguments":{"type":"vnc","addresses":%s}}`, list), &struct{}{})
}
